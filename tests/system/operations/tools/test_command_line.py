# SPDX-License-Identifier: Apache-2.0
"""The habits of the command-line programs: help, suggestions, completion, and what they do at a terminal."""
import csv
import io
import json
import os
import re
import shlex
import signal
import subprocess
from pathlib import Path

import pexpect
import pytest
import zmq

from cluster import Cluster, poll
from paths import TOP
from wire import VERSION, messages_of

pytestmark = pytest.mark.asan

PATIENCE = 60
NOBODY = "ipc:///nowhere/at/all"
ESCAPE = re.compile(r"\x1b\[[0-9]*[mK]")


def path_of(program):
    return os.path.abspath(f"src/{program}/{program}")


def run(program, *arguments):
    return subprocess.run([path_of(program), *arguments], capture_output=True, text=True, stdin=subprocess.DEVNULL,
                          timeout=PATIENCE, check=False)


def terminal(command, *arguments, columns=80, **variables):
    """Starts a program on a pseudo-terminal."""
    # libedit leaks the name and the help of a function that is added to it.
    environment = os.environ | {"TERM": "xterm", "NO_COLOR": "", "HOME": "/nonexistent",
                                "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":detect_leaks=0"} | variables
    return pexpect.spawn(command, list(arguments), env=environment, dimensions=(24, columns), encoding="utf-8",
                         timeout=PATIENCE, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))


def finish(child):
    """Returns the exit status, and the lines that stay on the screen, with their colours."""
    text = child.read()
    child.wait()
    child.close()
    return child.exitstatus, [line.rpartition("\r\x1b[K")[2] for line in text.split("\r\n")]


def commands():
    """The names of txctl's commands, from its help."""
    listed = run("txctl", "help").stdout.partition("Options of all commands")[0]
    return re.findall(r"^  ([a-z-]+(?: [a-z]+)?)", listed, re.M)


def options_in(text):
    return set(re.findall(r"^ +(?:-\w, )?(--[a-z-]+)", text, re.M))


# --- without a cluster


def test_member_add_is_repeated_and_takes_a_late_answer(tmp_path):
    """The test plays a slow leader: it refuses the repeat as too early, and only then answers the first request."""
    proto, endpoint = messages_of(str(tmp_path)), f"ipc://{tmp_path}/leader"
    with zmq.Context.instance().socket(zmq.ROUTER) as leader:
        leader.linger, leader.rcvtimeo = 0, PATIENCE * 1000
        leader.bind(endpoint)
        command = [path_of("txctl"), "--coordinator", endpoint, "--timeout", f"{PATIENCE}s", "member", "add", "4"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as txctl:
            (sender, first), (_, repeat) = leader.recv_multipart(), leader.recv_multipart()
            assert first == repeat and b"request_id" in first
            answers = ({"ok": False, "code": -27, "error": "another change is running"}, {"ok": True, "text": "added"})
            messages = [{"admin_reply": {"body": json.dumps(answer).encode()}} for answer in answers]
            leader.send_multipart([sender, proto.Frame(version=VERSION, messages=messages).SerializeToString()])
            assert (txctl.stdout.read(), txctl.wait()) == ("added\n", 0)


@pytest.mark.parametrize("url",
                         ["postgres://me:open@sesame@127.0.0.1:1/bank", "postgres://me:sesame/1@127.0.0.1:1/bank",
                          "mysql://me:sesame/1@127.0.0.1:1/bank", "mysql://me:1?sesame@127.0.0.1:1/bank"])
def test_no_part_of_a_password_is_taken_for_a_host(url, tmp_path):
    for command in ["setup", url], ["init", tmp_path / "cluster", "--replicas", "127.0.0.1", f"bank={url}"]:
        done = run("txctl", *command, "--plugins", "plugins/pgsql/.libs:plugins/mysql/.libs")
        remedy = "%40" if command[0] == "setup" else "leave the password out"
        assert done.returncode == 1 and remedy in done.stderr and "sesame" not in done.stderr


def test_each_command_has_help_with_a_valid_example_and_is_in_the_manual():
    manual = Path(TOP, "doc/man/txctl.8").read_text().replace("\\-", "-")
    assert {"status", "member remove", "setup"} <= set(commands())
    for command in commands():
        text = run("txctl", "help", *command.split()).stdout
        assert text.startswith(f"usage: txctl {command} ")
        assert run("txctl", *command.split(), "--help").stdout == text
        assert re.search(rf'^\.B[IR]? "?{command}\b', manual, re.M), f"txctl(8) lacks {command}"
        assert not [option for option in options_in(text) if option not in manual]
        example = shlex.split(text.split("Example\n")[1])
        assert example[1:1 + len(command.split())] == command.split()
        # txctl checks the arguments before the options, and this one is the last of its table that a command can lack.
        foreign = "--shared" if "--plugins" in text else "--plugins=x"
        assert f"has no option {foreign.partition('=')[0]}" in run("txctl", foreign, *example[1:]).stderr


@pytest.mark.parametrize("line, message", [
    ("txctl stauts", 'did you mean "status"?'),
    ("txctl help indoubt", 'did you mean "in-doubt"?'),
    ("txctl members remove 3", 'did you mean "member remove"?'),
    ("txctl member remvoe 3", 'did you mean "member remove"?'),
    ("txctl forget a", 'did you mean "agent forget"?'),
    ("txctl xyzzy", '"txctl help" lists the commands'),
    ("txctl member", "member remove REPLICA"),
    ("txctl show", "for example: txctl show txc-"),
    ("txctl status --verbsoe", "did you mean --verbose?"),
    ("txctl status --json=1", "--json takes no value"),
    ("txctl status --json -xy", "unknown option -x"),
    ("txctl status --timeout", "--timeout needs a value"),
    ("txctl status --timeout 500", "needs a number with a unit"),
    ("txctl status --timeout 0", "from 1ms to 10m"),
    ("txctl in-doubt --older 3", "needs a number with a unit"),
    ("txctl lock run --wait 3 /a true", "needs a number with a unit"),
    ("txctl resolve x commit --yes --dry-run", '"resolve" has no option --dry-run'),
    (f"txctl -C {NOBODY} member remove 3", "use --yes to confirm"),
    ("txsql --jsno", "did you mean --json?"),
    ("txcoord --confg x", "did you mean --config?"),
    ("txagent --chek-config", "did you mean --check-config?"),
])
def test_a_mistake_is_explained(line, message):
    done = run(*line.split())
    assert message in done.stderr
    assert done.returncode == (2 if line.startswith(("txcoord", "txagent")) else 1)


def complete(*words):
    return run("txctl", "__complete", *words).stdout.split()


def test_completion_has_every_command_and_option():
    assert complete("") == list(dict.fromkeys(command.split()[0] for command in commands()))
    common = options_in(run("txctl", "help").stdout)
    for command in commands():
        words = command.split()
        assert words[-1] in complete(*words[:-1], "")
        assert set(complete(*words, "-")) == options_in(run("txctl", "help", *words).stdout) | common
    assert complete("resolve", "--rm", "a", "gtrid", "") == ["commit", "rollback"]
    assert complete("lost", "a", "") == ["repaired"]
    assert complete("--timeout", "") == []


@pytest.mark.parametrize("shell", ["bash", "zsh"])
def test_the_tab_key_completes(shell, tmp_path):
    (tmp_path / "a-directory").mkdir()
    scripts = os.path.abspath("contrib/completion")
    path = ":".join([*(os.path.dirname(path_of(name)) for name in ("txctl", "txsql")), os.environ["PATH"]])
    child = terminal(shell, *(["--norc"] if shell == "bash" else ["-f"]), columns=200, PATH=path, HOME=str(tmp_path))
    load = f". {scripts}/txctl" if shell == "bash" else f"fpath=({scripts} $fpath); autoload compinit; compinit -uD"
    child.sendline(f"{load}; cd; bindkey -e; echo loaded$?$?")
    child.expect(r"loaded\d\d")
    for typed, completed in (("txctl -C tcp://host:7400 mem\trem\t", "txctl -C tcp://host:7400 member remove"),
                             ("txctl status --verb\t", "txctl status --verbose"),
                             ("txctl log dump a-d\t", "txctl log dump a-directory"),
                             ("txsql --tup\t", "txsql --tuples-only")):
        child.sendline(typed + "\x01printf '%s_' ")  # Ctrl-A goes to the beginning of the line.
        child.expect(re.escape(completed.replace(" ", "_")) + "/?_")
    child.close(force=True)


def test_progress_is_shown_only_at_a_terminal_and_is_erased():
    child = terminal(path_of("txctl"), "-C", NOBODY, "list", "--timeout", "10m")
    child.expect(r"asking the cluster \.\.\. [\d.]+ s")
    child.close(force=True)
    arguments = "-C", NOBODY, "list", "--timeout", "1500ms"
    status, lines = finish(terminal(path_of("txctl"), *arguments))
    assert (status, "\n".join(lines)) == (1, run("txctl", *arguments).stderr)


def test_a_background_job_shows_no_progress():
    child = terminal("bash", "--norc", "-ic", f"{path_of('txctl')} -C {NOBODY} list --timeout 1500ms & wait")
    text = child.read()
    child.close()
    assert "does not answer" in text and "asking" not in text


def test_an_irreversible_command_asks_at_a_terminal():
    for answer, message in ("no", "nothing was changed"), ("yes", "does not answer"):
        child = terminal(path_of("txctl"), "-C", NOBODY, "member", "remove", "3", "--timeout", "10ms")
        child.expect('removes replica 3.*Type "yes" to continue: ')
        child.sendline(answer)
        child.expect(message)
        assert finish(child)[0] == 1


# --- with a cluster


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lock_timeout": "10m", "lease": "60s"}) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


def txctl_at_terminal(cluster, *arguments, **options):
    return finish(terminal(path_of("txctl"), "-C", cluster.endpoint, *arguments, **options))[1]


def sql_shell(cluster):
    child = terminal(path_of("txsql"), "-C", cluster.endpoint, TERM="dumb")
    child.expect_exact("txsql> ")
    return child


def query(cluster, *arguments):
    status, out, errors = cluster.tool("txsql", "-C", cluster.endpoint, *arguments)
    assert status == 0, errors
    return out


def test_colour_is_only_for_a_terminal_that_wants_it(cluster):
    assert re.match(r"\x1b\[3[12]m(not )?healthy", txctl_at_terminal(cluster, "status")[0])
    assert "\x1b" not in "".join(txctl_at_terminal(cluster, "status", NO_COLOR="1"))
    assert "\x1b" not in "".join(txctl_at_terminal(cluster, "status", TERM="dumb"))
    assert "\x1b" not in cluster.txctl("status")[1]


def test_a_table_fits_the_terminal_and_never_cuts_a_word(cluster):
    identifier, words = "txc-" + "0123456789" * 3, [f"word{i}" for i in range(30)]
    statement = f"@bank_pg SELECT '{identifier}' AS id, '{' '.join(words)}' AS text"

    def shown(columns):
        lines = finish(terminal(path_of("txsql"), "-C", cluster.endpoint, "-c", statement, columns=columns))[1]
        return [ESCAPE.sub("", line) for line in lines]

    wrapped = shown(70)
    assert max(map(len, wrapped)) <= 70
    assert re.findall(r"txc-\d+|word\d+", "\n".join(wrapped)) == [identifier, *words]
    assert shown(45)[:2] == [f"id   | {identifier}", f"text | {' '.join(words)}"]
    assert query(cluster, "-c", statement).splitlines()[2] == f" {identifier} | {' '.join(words)}"


@pytest.mark.parametrize("rm, columns", [
    ("bank_pg", r"""E'a "b",\nc\\' AS text, '\x4100ff'::bytea AS bytes, 'A'::bytea AS letter"""),
    ("bank_my", r"""'a "b",\nc\\' AS text, x'4100ff' AS bytes, x'41' AS letter"""),
])
def test_json_and_csv_keep_every_value(cluster, rm, columns):
    big = "123456789012345678901234567890.123456789"
    script = ("-c", "\\begin", "-c",
              f"@{rm} SELECT {columns}, NULL AS nil, '' AS blank, {big} AS n, 9007199254740993 AS n", "-c", "\\commit")
    row = {"text": 'a "b",\nc\\', "bytes": "\\x4100ff", "letter": "\\x41", "nil": None, "blank": "", "n": big,
           "n_2": "9007199254740993"}
    assert json.loads(query(cluster, "--json", *script)) == [row]
    out = query(cluster, "--csv", *script)
    assert list(csv.reader(io.StringIO(out)))[1:] == [[value or "" for value in row.values()]]
    assert ',,"",' in out, "NULL differs from an empty text"


def test_a_script_that_is_not_read_whole_runs_no_cut_statement(cluster, tmp_path):
    (tmp_path / "nul.sql").write_text("@bank_pg SELECT 'cut' \0 WHERE false;\n")
    for file, says in (tmp_path / "nul.sql", "NUL"), (tmp_path, "Is a directory"):
        code, out, said = cluster.tool("txsql", "-C", cluster.endpoint, "--keep-going", "-f", file)
        assert (code, out) == (2, "") and says in said


def test_a_closed_standard_error_is_not_replaced_by_a_file_of_the_log(cluster):
    endpoint, log = f"ipc://{cluster.path('closed')}", cluster.path("closed-log")
    config = cluster.write("closed.cfg",
                           f"coordinator\n    listen = {endpoint}\ngroup\n    init = 1\nlog\n    directory = {log}\n")
    with subprocess.Popen(["sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh", path_of("txcoord"), "--config",
                           config]) as daemon:
        try:
            poll(lambda: run("txctl", "-C", endpoint, "member", "list").returncode == 0, PATIENCE,
                 "the coordinator answers")
        finally:
            daemon.terminate()
    assert not [file for file in Path(log).iterdir() if b"listening" in file.read_bytes()]


def test_a_script_can_begin_with_a_byte_order_mark(cluster, tmp_path):
    (tmp_path / "windows.sql").write_bytes(b"\xef\xbb\xbf@bank_pg SELECT 7;\r\n")
    assert query(cluster, "-t", "-f", tmp_path / "windows.sql") == "7\n"


def test_json_has_a_line_for_each_result(cluster):
    out = query(cluster, "--json", "-c", "@bank_pg SELECT true AS a, false AS b; @bank_pg SELECT 1 WHERE false")
    assert out == '[{"a":true,"b":false}]\n[]\n'


def test_txsql_explains_mistakes(cluster):
    assert "did you mean \\commit?" in cluster.txsql("\\comit")[2]
    assert "needs a unit" in cluster.txsql("\\begin 5000")[2]


@pytest.mark.parametrize("rm, sleep", [("bank_pg", "pg_sleep(600)"), ("bank_my", "SLEEP(600)")])
def test_ctrl_c_cancels_the_statement_and_keeps_the_shell(cluster, rm, sleep):
    def ask(sql):
        return (cluster.postgres.psql("-c", sql) if rm == "bank_pg" else cluster.mariadb.sql(sql)).strip()

    def sleeps():
        return "0" != ask("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'" if rm == "bank_pg" else
                          "SELECT count(*) FROM information_schema.processlist WHERE state = 'User sleep'")

    def interrupt(line, message, prompt):
        shell.sendline(line)
        poll(sleeps, PATIENCE, "the statement runs")
        shell.sendintr()
        shell.expect(message)
        shell.expect_exact(prompt)
        poll(lambda: not sleeps(), PATIENCE, "the database has canceled the statement")

    update, balance = f"@{rm} UPDATE acct SET bal = bal + 1 WHERE id = 1;", "SELECT bal FROM acct WHERE id = 1"
    before, shell = int(ask(balance)), sql_shell(cluster)
    interrupt(f"@{rm} SELECT {sleep}; {update}", "canceled: the statement's transaction is rolled back", "txsql> ")
    shell.sendline("\\begin 10m")
    shell.expect_exact("txsql*> ")
    interrupt(f"{update} @{rm} SELECT {sleep};", r"canceled: nothing of the transaction txc-\S+ will be", "txsql!> ")
    shell.sendline("\\commit")
    shell.expect("rolled back")
    shell.expect_exact("txsql> ")
    shell.sendline(f"{update} \\quit")
    assert finish(shell)[0] == 0
    assert int(ask(balance)) == before + 1, "only the last update is committed"


def test_a_snapshot_has_its_prompt_and_does_not_change(cluster):
    balance, shell = "SELECT CONCAT('<', bal, '>') FROM acct WHERE id = 1", sql_shell(cluster)
    before = cluster.mariadb.sql(balance)
    shell.sendline("\\snapshot 10m bank_pg @bank_my")
    shell.expect("is a snapshot of bank_.., bank_..")
    shell.expect_exact("txsql snapshot> ")
    cluster.mariadb.sql("UPDATE acct SET bal = bal + 1 WHERE id = 1")
    for line, *answers in [(f"@bank_my {balance};", before), ("\\snapshot", "already open", "txsql snapshot> "),
                           ("\\commit", "txsql> "),
                           ("\\snapshot nowhere", "TXC_ENORM", "txsql> "), ("\\begin", "txsql*> ")]:
        shell.sendline(line)
        for answer in answers:
            shell.expect_exact(answer)
    shell.sendline("\\quit")
    assert finish(shell)[0] == 0
    assert cluster.txsql("\\snapshot", "@bank_pg SELECT 1;")[::2] == (0, ""), "a script need not end its snapshot"


def test_ctrl_c_cancels_a_snapshot_that_waits(cluster):
    def has_snapshot():
        return "snapshot" in str(cluster.ask_agent("pg", "branches"))

    shell, agent = sql_shell(cluster), cluster.processes["agent_my"]
    poll(lambda: not has_snapshot(), PATIENCE, "earlier snapshots have ended")
    agent.signal(signal.SIGSTOP)
    try:
        shell.sendline("\\snapshot")
        poll(has_snapshot, PATIENCE, "the other agent has the request")
        shell.sendintr()
        shell.expect_exact("canceled: no snapshot was taken")
    finally:
        agent.signal(signal.SIGCONT)
    shell.expect_exact("txsql> ")
    shell.sendline("\\quit")
    assert finish(shell)[0] == 0
    cluster.wait_ready()


def test_ctrl_c_while_the_rows_are_printed_prevents_the_commit(cluster):
    """The terminal cannot hold the whole result, so txsql is still printing when the signal arrives."""
    balance = "SELECT bal FROM acct WHERE id = 1"
    before, shell = cluster.postgres.psql("-c", balance), sql_shell(cluster)
    shell.sendline("@bank_pg UPDATE acct SET bal = bal + 1 WHERE id = 1 RETURNING repeat('xy ', 100000) AS text;")
    shell.expect_exact("xy xy")
    shell.kill(signal.SIGINT)
    assert shell.expect_exact(["canceled: the statement's transaction is rolled back", "not canceled"]) == 0
    shell.expect_exact("txsql> ")
    shell.sendline("\\quit")
    assert finish(shell)[0] == 0
    assert cluster.postgres.psql("-c", balance) == before


@pytest.mark.parametrize("rm, pattern",
                         [("bank_pg", r"SELECT pg_terminate_backend\(\d+\);"), ("bank_my", r"KILL \d+;")])
def test_waits_gives_the_statement_that_ends_the_wait(cluster, rm, pattern):
    driver = pytest.importorskip("psycopg2" if rm == "bank_pg" else "pymysql")
    blocker = (driver.connect(cluster.postgres.conninfo("postgres", "bank")) if rm == "bank_pg" else
               driver.connect(unix_socket=cluster.mariadb.socket, user="root", database="bank"))
    update = "UPDATE acct SET bal = bal + 1 WHERE id = 2"
    blocker.cursor().execute(update)
    shell = sql_shell(cluster)
    shell.sendline(f"@{rm} {update}; \\quit")
    remedy = poll(lambda: re.search(r"remedy: .* end it in (\w+): (.*)", cluster.txctl("waits")[1]), PATIENCE,
                  "a remedy")
    assert remedy[1] == rm and re.fullmatch(pattern, remedy[2])
    if rm == "bank_pg":
        cluster.postgres.psql("-c", remedy[2])
    else:
        cluster.mariadb.sql(remedy[2])
    shell.expect("UPDATE 1|Changed: 1")
    finish(shell)


def test_status_says_in_ten_lines_whether_all_is_well():
    with Cluster(agents=("mem", "many"), replicas=3) as cluster:
        cluster.sections["many"] = "".join(f"    many_{i}\n        plugin = mem\n" for i in range(6))
        cluster.start_daemons()

        def status(*options, code, having):
            def told():
                found, out, _ = cluster.txctl("status", *options)
                return found == code and having in out and out
            return poll(told, PATIENCE, f"status has the exit status {code}, and says: {having}")

        out = status(code=0, having="8 of 8 up")
        assert out.startswith("healthy\n") and "3 of 3 replicas answer" in out and len(out.splitlines()) <= 10
        assert json.loads(status("--json", code=0, having='"healthy": true'))["problems"] == []

        cluster.processes["agent_many"].kill()
        out = status(code=3, having="many_0, many_1, many_2, many_3 and 2 more: ")
        assert out.startswith("not healthy: 1 problem\n") and len(out.splitlines()) <= 10
        status("--verbose", code=3, having="problem       many_5: ")

        follower = cluster.group.followers()[0]
        cluster.group.kill(follower)
        status("--json", "--timeout", "1s", code=3, having=f"replica {follower}: it does not answer")
    assert run("txctl", "status", "-C", NOBODY, "--timeout", "10ms").returncode == 4


def test_a_removal_is_told_by_status_and_by_the_replica_that_returns():
    with Cluster(agents=("mem",), replicas=3) as cluster:
        cluster.start_daemons()
        group = cluster.group

        def says(number):
            return Path(group.process(number).log).read_text(encoding="utf-8")

        assert "survives" not in cluster.txctl("status")[1]
        gone = group.followers()[0]
        group.kill(gone)
        group.ask("--yes", "member", "remove", str(gone))
        poll(lambda: "a group of 2 survives no failure" in cluster.txctl("status")[1], PATIENCE, "status warns")

        group.start(gone)
        poll(lambda: f"error: replica {gone} was removed" in says(gone), PATIENCE, "the removed replica logs an error")
        group.add(4)
        assert [number for number in (1, 2, 3, 4) if "was removed" in says(number)] == [gone]


@pytest.mark.parametrize("line, chosen", [(f'coordinator = "{NOBODY}"', NOBODY), ("# empty", "ipc:///another/cluster")])
def test_the_endpoints_of_a_named_file_count_before_the_variable(tmp_path, line, chosen):
    Path(tmp_path, "client.cfg").write_text(line + "\n")
    variables = {"TXCOORD_CONFIG": f"{tmp_path}/client.cfg", "TXCOORD": "ipc:///another/cluster"}
    done = subprocess.run([path_of("txctl"), "status", "--timeout", "100ms"], env=os.environ | variables,
                          capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert chosen in done.stdout + done.stderr
