# SPDX-License-Identifier: Apache-2.0
"""The program behind contrib/check, whose comment explains the arguments.

A run has three steps.  First, pytest lists the tests with their markers.  Then this program chooses the tests of its
command, and sorts them into queues.  Finally, pytest runs one queue after the other, while this program reads the
results and prints the progress.  tests/lib/journal.py is the side of pytest in this exchange.
"""
import argparse
import collections
import contextlib
import dataclasses
import fcntl
import json
import os
import random
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

TOP = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(TOP / "tests/lib"))

from paths import hash_of_sources  # noqa: E402

TESTS = TOP / "tests"
DURATIONS = TESTS / "durations"
WORK = TOP / "build-check"
BUILD, ASAN_BUILD = WORK / "gcc", WORK / "asan"

COMMANDS = ("gate", "all", "hunt")
QUICK_PACKAGES = ["build", "databases", "test"]
PACKAGES = [*QUICK_PACKAGES, "demo", "tutorial", "bundle", "check", "site", "java"]

# The queues in their order, each with its number of workers.  Most tests wait for their servers much of the time, so
# the main queue has more workers than cores.  Tests with the marker `timing` need a processor that is not overloaded.
# In the last queue, the tests that only compute have a low priority, and so fill the waits of the other ones.
CORES = len(os.sched_getaffinity(0))
QUEUES = {"main": min(4 * CORES, 16), "timing": CORES, "long": min(CORES + 1, 8)}

QUEUES_IN_MEMORY = ("main", "timing")  # The long tests make whole builds and systems, which are too large.
MEMORY_PER_WORKER = 900 << 20  # bytes, for its servers and their files

GATE_BUDGET = 8  # processor seconds for each module
UNKNOWN_DURATION = 2  # seconds, for a test that tests/durations does not cover
PROGRESS_INTERVAL = 20  # seconds between two lines
FAILURES_SHOWN = 20  # The reports of further failures are only in the log.
CLEANUP_SECONDS = 120  # for the tests to stop their servers after an interrupt


def fail(reason, status=1):
    print(f"contrib/check: {reason}", file=sys.stderr)
    sys.exit(status)


def in_minutes(seconds):
    return f"{int(seconds) // 60} min {int(seconds) % 60} s"


# --- the arguments


def parse_arguments(arguments):
    parser = argparse.ArgumentParser(prog="contrib/check", add_help=False,
                                     usage="%(prog)s [gate | all | hunt MINUTES] [PATH...] [-k PATTERN]; see --help")
    parser.add_argument("paths", nargs="*")
    parser.add_argument("-k", dest="pattern")
    parser.add_argument("--seed", type=int)
    parser.add_argument("--continue", dest="continues", action="store_true")
    parser.add_argument("--record-durations", action="store_true")
    options, unknown = parser.parse_known_intermixed_args(arguments)
    if unknown := [word for word in unknown + options.paths if word.startswith("-")]:
        parser.error(f"there is no option {unknown[0]}.  For the options of pytest, use: "
                     f"tests/run --build={os.path.relpath(BUILD)} PATH {unknown[0]}")

    options.command = options.minutes = None
    if options.paths and options.paths[0] in COMMANDS:
        options.command = options.paths.pop(0)
    if options.command == "hunt" and options.paths and options.paths[0].isdigit():
        options.minutes = int(options.paths.pop(0))
    options.is_quick = not (options.command or options.paths or options.pattern)

    # Each kind of run has its own logs and progress, so a failure can be repeated in the middle of an interrupted run.
    # The quick tests are a part of the gate, which can therefore continue after them.
    options.logs = WORK / "log" / ("chosen" if options.paths or options.pattern else options.command or "gate")

    if options.command == "hunt" and (options.minutes is None) == (options.seed is None):
        parser.error("give hunt either its minutes, as in \"hunt 60\", or the --seed of a search to repeat")
    if options.command == "hunt" and (options.continues or options.record_durations):
        parser.error("each hunt is new, so it takes neither --continue nor --record-durations")
    for path in options.paths:
        file = Path(path.partition("::")[0]).resolve()
        if not file.exists():
            parser.error(f"{path} is neither a command nor a path that exists")
        if file.suffix == ".c" and file.is_relative_to(TESTS / "unit"):
            parser.error(f"to run a program of cmocka, use: contrib/check -k {file.stem}")
        if not file.is_relative_to(TESTS) or not (file.is_dir() or file.match("test_*.py")):
            parser.error(f"{path} has no tests: give a directory below tests/, or a module test_*.py")
    return options


# --- packages and builds


def install(sets):
    if subprocess.call([TOP / "contrib/packages", *sets]) != 0:
        sys.exit(1)


def build(directory, targets, *configuration):
    script = '. "$(dirname "$0")/common.sh"; set -euo pipefail; build "$@"'
    command = ["bash", "-c", script, TOP / "contrib/check", directory, targets, "--enable-werror"]
    if subprocess.call([*command, *configuration]) != 0:
        sys.exit(1)


def prepare_for(tests):
    """Installs and builds what only some tests need."""
    if sets := {name for test in tests for name in test.packages}:
        install(sorted(sets))
    if any(test.is_sanitized for test in tests):
        build(ASAN_BUILD, "check-programs", "--enable-sanitizer=address,undefined", "--without-java", "CFLAGS=-O1 -g1")


# --- choosing the tests


@dataclasses.dataclass
class Test:
    id: str  # pytest's name, relative to tests/
    group: str  # The tests of a group share their servers, and run in one worker.
    markers: list
    packages: list  # sets of contrib/packages
    search: dict  # the arguments of the marker `hunt`, or None
    is_sanitized: bool = False
    expected_seconds: float = UNKNOWN_DURATION

    @property
    def module(self):
        return self.id.partition("::")[0]

    @property
    def is_slow(self):
        return "slow" in self.markers or "environment" in self.markers

    @property
    def queue(self):
        if "environment" in self.markers or "computing" in self.markers:
            return "long"
        return "timing" if "timing" in self.markers else "main"

    @property
    def duration_key(self):
        return f"{self.group}:slow" if self.is_slow else self.group


def belongs_to(test, options):
    if options.command == "hunt":
        return test.search is not None
    if test.search and test.search.get("only"):
        return False
    if options.command == "gate":
        return not test.is_slow
    return "quick" in test.markers or not options.is_quick


def pytest_command(*arguments):
    # Every test can run as root.  Other users lack the right to make networks and disks.
    strictness = ["--fail-skipped"] if os.geteuid() == 0 else []
    return [TESTS / "run", f"--build={BUILD}", *strictness, *arguments]


def list_tests(options, seed):
    """Returns the tests that the command and its paths choose.  Some matrices draw their cases from the seed."""
    paths = [os.path.abspath(path.partition("::")[0]) + "".join(path.partition("::")[1:]) for path in options.paths]
    if options.is_quick:  # The other modules cannot be imported without more packages.
        paths = [path for path in sorted(TESTS.rglob("test_*.py")) if "pytest.mark.quick" in path.read_text("utf-8")]
    arguments = ["--collect-only", "-qq", f"--list-to={options.logs}/tests.json", *(paths or [TESTS])]
    if options.pattern:
        arguments += ["-k", options.pattern]
    if seed is not None:
        arguments += [f"--seed={seed}"]

    # This run also compiles the modules, which each worker and each Python program of a test would otherwise repeat.
    done = subprocess.run(pytest_command(*arguments), env=os.environ | {"PYTHONDONTWRITEBYTECODE": ""}, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    if done.returncode == 5:
        fail("no test matches these arguments", 2)
    if done.returncode != 0:
        fail(f"pytest cannot list the tests:\n{done.stdout}", 2)

    listed = [Test(**fields) for fields in json.loads((options.logs / "tests.json").read_text("utf-8"))]
    tests = [test for test in listed if belongs_to(test, options)]
    if not tests and options.command == "hunt":
        fail("no random search matches these arguments", 2)
    if not tests:
        other = "contrib/check all" if options.command == "gate" else "contrib/check hunt"
        fail(f"the {len(listed)} tests that match these arguments run only in {other}", 2)

    durations = read_durations()
    for test in tests:
        test.is_sanitized = "asan" in test.markers and options.command in ("all", "hunt")
        test.expected_seconds = durations.get(test.duration_key, UNKNOWN_DURATION)
    return tests


def grouped(tests, key):
    groups = collections.defaultdict(list)
    for test in tests:
        groups[key(test)].append(test)
    return groups


def expected_seconds(tests):
    return sum(test.expected_seconds for test in tests)


def longest_first(tests):
    """With this order, all workers end at about the same time.  The tests of a group keep their order."""
    groups = sorted(grouped(tests, lambda test: test.group).values(), key=expected_seconds, reverse=True)
    return [test for group in groups for test in group]


# --- durations


def read_durations():
    rows = [line.split() for line in DURATIONS.read_text("utf-8").splitlines() if not line.startswith("#")]
    return {key: float(seconds) for key, seconds in rows}


def record_durations(tests, results):
    durations = read_durations()
    passed = [test for test in tests if test.id in results and results[test.id]["outcome"] == "passed"]
    for key, group in grouped(passed, lambda test: test.duration_key).items():
        durations[key] = sum(results[test.id]["seconds"] for test in group) / len(group)
    header = "# The mean elapsed seconds of a test in each group.  contrib/check --record-durations writes this file.\n"
    DURATIONS.write_text(header + "".join(f"{key} {durations[key]:.2f}\n" for key in sorted(durations)), "utf-8")


def print_modules_over_budget(tests, results):
    used = collections.Counter()
    for test in tests:
        used[Path(test.module).stem] += results[test.id]["processor_seconds"]
    over = [f"{module} ({seconds:.0f} s)" for module, seconds in used.most_common() if round(seconds) > GATE_BUDGET]
    if over:
        print(f"\nThese modules have used more than their {GATE_BUDGET} s of processor time in the gate. "
              f"Consider the marker `slow` for some of their tests:\n{', '.join(over)}")


# --- continuing a run


class Progress:
    """A file with the result of each test that has ended.  Its first line says to which sources and seed they apply."""

    def __init__(self, options):
        self.path = options.logs / "progress"
        sources = hash_of_sources()
        header = json.dumps({"sources": sources, "seed": options.seed}) + "\n"
        lines = []
        if options.continues and self.path.exists():
            # A crash of the machine can have cut the last line.
            lines = [line for line in self.path.read_text("utf-8").splitlines(keepends=True) if line.endswith("\n")]
        if not sources or lines[:1] != [header]:
            if options.continues:
                print("no earlier run had the same sources and the same seed, so this one starts from the beginning")
            lines = [header]
        self.path.write_text("".join(lines), "utf-8")

        self.earlier = {}
        self.broken_queues = 0
        for result in map(json.loads, lines[1:]):
            if "broken_queue" in result:
                self.broken_queues += 1
                continue
            key = result["id"], result["is_sanitized"]
            if key not in self.earlier or result["outcome"] == "failed":
                self.earlier[key] = result

    def append(self, record):
        with open(self.path, "a", encoding="utf-8") as file:
            print(json.dumps(record), file=file)

    def add(self, test, result):
        if result["outcome"] != "skipped":  # The next run may be root's.
            self.append(result | {"is_sanitized": test.is_sanitized})

    def result_of(self, test):
        return self.earlier.get((test.id, test.is_sanitized))

    def unfinished(self, tests):
        """A test may need the ones before it in its group, so an unfinished group starts again from its beginning."""
        groups = {test.group for test in tests if not self.result_of(test)}
        return [test for test in tests if test.group in groups]


# --- running the tests


@contextlib.contextmanager
def temporary_files_in_memory():
    """Yields the beginning of a command line.  Where mounts are allowed, the command gets a tmpfs as its TMPDIR.

    A cluster in memory needs less processor time, and kill -9 has the same effect there as on a disk.  /dev/shm would
    not do: MariaDB maps its redo log into memory there, and then no longer loses what it has not flushed.
    """
    with tempfile.TemporaryDirectory(prefix="txc.") as directory:
        script = 'mount -t tmpfs txcoord "$0" && TMPDIR=$0 exec "$@"'
        prefix = ["unshare", "--mount", "sh", "-c", script, directory]
        has_room = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >= MEMORY_PER_WORKER * QUEUES["main"]
        may_mount = shutil.which("unshare") and subprocess.call([*prefix, "true"], stderr=subprocess.DEVNULL) == 0
        yield prefix if has_room and may_mount else []


@contextlib.contextmanager
def started(command, log):
    """Runs pytest in a process group of its own.  If the block is interrupted, the tests can stop their servers."""
    child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=os.setpgrp)
    try:
        yield child
    finally:
        try:
            if child.poll() is None:
                os.killpg(child.pid, signal.SIGINT)
                with contextlib.suppress(OSError):  # The cause of the interrupt can be a closed pipe or terminal.
                    print("\nstopping the tests and their servers")
                with contextlib.suppress(subprocess.TimeoutExpired):
                    child.wait(CLEANUP_SECONDS)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)
            child.wait()


@dataclasses.dataclass
class Failure:
    test: Test
    seed: int  # None: the default


class Run:
    """Runs queues, and reports their results.  A subclass chooses the tests, and describes the progress."""

    def __init__(self, options):
        self.options = options
        self.began = self.printed_at = time.monotonic()
        self.passed = self.skipped = 0
        self.failures = []
        self.broken_queues = 0  # in which pytest itself has failed

    def run_queue(self, name, tests, *arguments):
        """Runs tests of one queue, and calls on_result for each.  `name` is that of the log."""
        logs = self.options.logs
        chosen, journal, log = (logs / f"{name}.{suffix}" for suffix in ("chosen", "journal", "log"))
        chosen.write_text("".join(f"{test.id}\n" for test in longest_first(tests)), "utf-8")
        journal.write_text("", "utf-8")

        arguments = [*arguments, f"--only={chosen}", f"--journal={journal}", f"--junitxml={logs}/{name}.xml"]
        workers = min(QUEUES[tests[0].queue], len({test.group for test in tests}))
        if workers > 1:
            arguments += ["--dist=loadgroup", f"-n{workers}"]
        if any(test.is_sanitized for test in tests):
            arguments += [f"--asan-build={ASAN_BUILD}"]
        modules = sorted({TESTS / test.module for test in tests})

        waiting = {test.id: test for test in tests}
        with contextlib.ExitStack() as stack:
            prefix = stack.enter_context(temporary_files_in_memory()) if tests[0].queue in QUEUES_IN_MEMORY else []
            output = stack.enter_context(open(log, "ab"))
            child = stack.enter_context(started([*prefix, *pytest_command(*arguments, *modules)], output))
            for result in self.follow(journal, child):
                if test := waiting.pop(result["id"], None):
                    self.on_result(test, result)

        has_failure = '"outcome": "failed"' in journal.read_text("utf-8")
        if waiting or child.returncode != (1 if has_failure else 0):
            print("".join(log.read_text("utf-8", errors="replace").splitlines(keepends=True)[-40:]))
            print(f"pytest has ended with status {child.returncode}, and {len(waiting)} tests have not run; see {log}")
            self.on_broken_queue(name)

    def on_broken_queue(self, _name):
        self.broken_queues += 1

    def follow(self, journal, child):
        """Yields each result that pytest writes, until it has ended.  Prints the progress meanwhile."""
        with open(journal, "rb") as file:
            unread, has_ended = b"", False
            while not has_ended:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    child.wait(1)
                has_ended = child.poll() is not None
                *lines, unread = (unread + file.read()).split(b"\n")
                yield from map(json.loads, lines)

                if time.monotonic() >= self.printed_at + PROGRESS_INTERVAL:
                    self.printed_at = time.monotonic()
                    print(f"{in_minutes(self.printed_at - self.began):>13}: {self.describe_progress()}")

    def count(self, test, result, seed):
        if result["outcome"] == "passed":
            self.passed += 1
        elif result["outcome"] == "skipped":
            self.skipped += 1
        else:
            self.failures.append(Failure(test, seed))
            print(f"\nFAILED {test.id}")
            if len(self.failures) <= FAILURES_SHOWN:
                print(result["report"])

    def command_for(self, failure):
        """Returns the command that repeats a failure.  A test of a story needs the tests before it."""
        test = failure.test
        name = test.module if "story" in test.markers else test.id
        module, separator, rest = name.partition("::")
        words = [self.options.command, os.path.relpath(TESTS / module) + separator + rest]
        if failure.seed is not None:
            words += ["--seed", str(failure.seed)]
        return own_command(filter(None, words))

    def conclude(self):
        """Prints the summary, and returns the exit status."""
        if self.failures:
            print(f"\nThe complete output is in {os.path.relpath(self.options.logs)}.")
            print("These commands repeat the failures:")
            for command in dict.fromkeys(map(self.command_for, self.failures)):
                print(f"    {command}")
        if self.skipped:
            print(f"\n{self.skipped} tests were skipped. Run this command as root to include them.")

        failed = len(self.failures) + self.broken_queues
        print(f"\nThe tests have taken {in_minutes(time.monotonic() - self.began)}.")
        print(f"{self.passed} passed, {failed} failed")
        return 1 if failed else 0


class Check(Run):
    """Runs each test of a command once."""

    def __init__(self, options, progress):
        self.progress = progress
        self.tests = list_tests(options, options.seed)
        self.planned = progress.unfinished(self.tests)
        self.waiting = {test.id: test for test in self.planned}
        self.results = {}
        prepare_for(self.planned)
        super().__init__(options)

    def run(self):
        # A failure of the previous run counts, even if its test passes when the unfinished group is repeated.
        for test in self.tests:
            earlier = self.progress.result_of(test)
            if earlier and (earlier["outcome"] == "failed" or test.id not in self.waiting):
                self.results[test.id] = earlier
                self.count(test, earlier, self.options.seed)
        self.broken_queues = self.progress.broken_queues
        if self.broken_queues:
            print(f"pytest itself has failed in the previous run; see {os.path.relpath(self.options.logs)}")
        if len(self.planned) < len(self.tests):
            print(f"the previous run has finished {len(self.tests) - len(self.planned)} tests")
        if repeated := sum(1 for test in self.planned if self.progress.result_of(test)):
            print(f"{repeated} tests run again, because they share their servers with tests that have not run")
        print(f"running {len(self.planned)} tests, for {self.time_left()}")

        seed = [] if self.options.seed is None else [f"--seed={self.options.seed}"]
        queues = grouped(self.planned, lambda test: test.queue)
        for name in QUEUES:
            if name in queues:
                self.run_queue(name, queues[name], *seed)

        if self.options.record_durations:
            record_durations(self.tests, self.results)
        if self.options.command == "gate" and not self.waiting:
            print_modules_over_budget(self.tests, self.results)

    def on_result(self, test, result):
        self.progress.add(test, result)
        del self.waiting[test.id]
        if test.id not in self.results:
            self.results[test.id] = result
            self.count(test, result, self.options.seed)

    def on_broken_queue(self, name):
        super().on_broken_queue(name)
        self.progress.append({"broken_queue": name})

    def time_left(self):
        """Estimates the time from tests/durations, and from how fast this machine has been so far."""
        ended = [test for test in self.planned if test.id not in self.waiting]
        actual = sum(self.results[test.id]["seconds"] for test in ended)
        slowness = (actual + 60) / (expected_seconds(ended) + 60)  # The added minute outweighs the first few tests.

        seconds = 0
        for queue, tests in grouped(self.waiting.values(), lambda test: test.queue).items():
            longest_group = max(map(expected_seconds, grouped(tests, lambda test: test.group).values()))
            seconds += slowness * max(expected_seconds(tests) / QUEUES[queue], longest_group)
        return "less than a minute" if seconds < 60 else f"about {round(seconds / 60)} min"

    def describe_progress(self):
        ended = len(self.planned) - len(self.waiting)
        return f"{ended} of {len(self.planned)} tests, {len(self.failures)} failed, {self.time_left()} left"


class Hunt(Run):
    """Runs random searches, each with a new seed.  A search is the tests of a module that have one marker `hunt`."""

    def __init__(self, options):
        tests = list_tests(options, options.seed)
        self.searches = {key: group[0].search for key, group in grouped(tests, self.search_of).items()}
        self.seed = options.seed  # of the search that runs
        self.tests = tests

        shortest = min(search["minutes"] for search in self.searches.values())
        if options.minutes is not None and options.minutes < shortest:
            fail(f"the shortest of these searches needs {shortest} min: give the hunt more time", 2)
        prepare_for([test for test in tests if options.minutes is None or test.search["minutes"] <= options.minutes])
        super().__init__(options)

    @staticmethod
    def search_of(test):
        return test.module, json.dumps(test.search, sort_keys=True)

    def minutes_left(self):
        return self.options.minutes - (time.monotonic() - self.began) / 60

    def draw(self):
        """Yields searches as long as one fits into the time.  The more often a search has run, the rarer it gets."""
        runs = collections.Counter()
        while True:
            minutes = round(self.minutes_left())
            fitting = [key for key, search in self.searches.items() if search["minutes"] <= minutes]
            if not fitting:
                return
            weights = [self.searches[key].get("weight", 1) / 4 ** runs[key] for key in fitting]
            (key,) = random.choices(fitting, weights)
            runs[key] += 1
            yield key

    def run(self):
        if self.options.seed is not None:
            for key in self.searches:
                self.run_search(key, self.tests)
            return

        for key in self.draw():
            self.seed = random.randrange(1 << 30)
            paths = self.options.paths or [str(TESTS / key[0])]
            self.run_search(key, list_tests(argparse.Namespace(**vars(self.options) | {"paths": paths}), self.seed))

    def run_search(self, key, tests):
        search = self.searches[key]
        tests = [test for test in tests if self.search_of(test) == key]
        print(f"searching with {key[0]} and seed {self.seed}, for about {search['minutes']} min")
        rounds = [f"--rounds={search['rounds']}"] if "rounds" in search else []
        for queue in grouped(tests, lambda test: test.queue).values():
            self.run_queue("hunt", queue, f"--seed={self.seed}", *rounds)

    def on_result(self, test, result):
        self.count(test, result, self.seed)

    def describe_progress(self):
        counts = f"{self.passed} passed, {len(self.failures)} failed"
        if self.options.minutes is None:
            return counts
        if self.minutes_left() < 0.5:
            return f"{counts}, waiting for the end of the last search"
        return f"{counts}, about {round(self.minutes_left())} min left"


def own_command(arguments):
    return shlex.join([os.path.relpath(TOP / "contrib") + "/check", *arguments])


def main(arguments):
    options = parse_arguments(arguments)
    sys.stdout.reconfigure(line_buffering=True)
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup ignores this signal
        signal.signal(signal.SIGHUP, signal.default_int_handler)

    options.logs.mkdir(parents=True, exist_ok=True)
    lock = open(WORK / "lock", "w", encoding="ascii")  # The lock ends with this process.
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        fail("another contrib/check runs in this checkout: wait for it, or run single tests with tests/run", 2)
    if not options.continues:
        for file in options.logs.iterdir():
            file.unlink()
    progress = None if options.command == "hunt" else Progress(options)

    run = None
    try:
        install(QUICK_PACKAGES if options.is_quick else PACKAGES)
        build(BUILD, "check-programs bench", "CFLAGS=-O2 -g1")
        run = Hunt(options) if options.command == "hunt" else Check(options, progress)
        run.run()
    except KeyboardInterrupt:
        if run:
            run.conclude()
        print("\nThe run was interrupted.")
        if progress:
            again = [word for word in arguments if word != "--continue"]
            print(f"This command continues it:\n    {own_command([*again, '--continue'])}")
        return 130
    return run.conclude()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
