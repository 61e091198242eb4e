// SPDX-License-Identifier: Apache-2.0
// Runs txcoord for a suite of tests.
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";

/** A txcoord that runs for tests.  It also stops, and cleans up, if the process ends or is killed. */
export interface TestCluster extends AsyncDisposable {
  readonly url: string;
  readonly key: string;
  /** Removes txcoord's tables, accounts and files.  The rows of the tests stay. */
  stop(): Promise<void>;
}

/** The package of a release that has the programs for this machine. */
const PROGRAMS = `txcoord-${process.platform}-${process.arch}`;

function findProgram(): string {
  try {
    return require.resolve(`${PROGRAMS}/bin/txcoord-dev`);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "MODULE_NOT_FOUND") throw error;
    return "txcoord-dev";
  }
}

/**
 * Starts `txcoord dev --temporary`, and sets `$TXGATE` and `$TXGATE_KEY` until it stops.  `databases` has the URL of an
 * administrator for each name, and the tests must log in with the same accounts.  `program` is the path of
 * `txcoord-dev`.  By default it comes from a package such as `txcoord-linux-x64`, or else from `PATH`.
 */
export async function startTxcoord(databases: Record<string, string>, program = findProgram()): Promise<TestCluster> {
  const pairs = Object.entries(databases).map(([name, url]) => `${name}=${url}`);
  const child = spawn(program, ["--temporary", ...pairs], { detached: true }); // It must outlive a Ctrl-C.
  let complaints = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => (complaints += text));
  await once(child, "spawn").catch((cause: unknown) => {
    const advice = `install the package ${PROGRAMS} of a release, put txcoord's programs into PATH, or pass the path`;
    throw new Error(`txcoord: cannot start ${JSON.stringify(program)}: ${advice}`, { cause });
  });
  const closed = once(child, "close");

  const printed = new Map<string, string>();
  for await (const line of createInterface(child.stdout)) {
    const [, name, value] = /^(\w+)=(.*)/.exec(line) ?? [];
    if (name) printed.set(name, value!);
    if (name === "TXCOORD") break;
  }
  child.stdout.resume();
  if (!printed.has("TXCOORD")) {
    await closed;
    throw new Error(`txcoord dev has not started:\n${complaints}`);
  }

  const handles = [child, child.stdin as Socket, child.stdout as Socket, child.stderr as Socket];
  for (const handle of handles) handle.unref();
  const earlier = ["TXGATE", "TXGATE_KEY"].map((name) => [name, process.env[name]] as const);
  for (const [name] of earlier) process.env[name] = printed.get(name);

  async function stop(): Promise<void> {
    for (const [name, value] of earlier) {
      if (value === undefined) delete process.env[name];
      else process.env[name] = value;
    }
    for (const handle of handles) handle.ref();
    child.stdin.end();
    await closed;
    if (child.exitCode !== 0) throw new Error(`txcoord dev has not cleaned up:\n${complaints}`);
  }
  return { url: printed.get("TXGATE")!, key: printed.get("TXGATE_KEY")!, stop, [Symbol.asyncDispose]: stop };
}
