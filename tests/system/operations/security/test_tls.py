# SPDX-License-Identifier: Apache-2.0
"""Agents reach both databases over TLS, as doc/operations/security.md says, and refuse a server whose certificate
another authority signed.  No option for TLS, wherever it is written, ends in a connection without TLS.
"""
import os
import re
import subprocess

import pytest

from cluster import Cluster, Failure, balances, poll
from databases import free_port, setup_command
from enlisted import configuration

pytestmark = pytest.mark.asan

ADDRESS = f"127.1.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"  # so that no other server has its port


def openssl(*arguments):
    subprocess.run(["openssl", *arguments], check=True, capture_output=True)


def make_certificates(cluster):
    """Two authorities; the first one has signed the servers' certificate."""
    for name in ("ca", "other"):
        openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", f"/CN=txcoord test {name}",
                "-keyout", cluster.path(f"{name}.key"), "-out", cluster.path(f"{name}.pem"))
    openssl("req", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={ADDRESS}", "-keyout", cluster.path("server.key"),
            "-out", cluster.path("server.csr"))
    names = cluster.write("names", f"subjectAltName = DNS:localhost, DNS:{ADDRESS}, IP:{ADDRESS}\n")
    openssl("x509", "-req", "-days", "2", "-in", cluster.path("server.csr"), "-CA", cluster.path("ca.pem"), "-CAkey",
            cluster.path("ca.key"), "-CAcreateserial", "-extfile", names, "-out", cluster.path("server.pem"))


@pytest.fixture(scope="module")
def cluster():
    """Its servers have no TLS, until a test at the end of the module asks for tls_servers."""
    with Cluster(settings={"mariadb": ["--skip-ssl"]}) as cluster:
        cluster.start_databases(rows=10)
        make_certificates(cluster)
        cluster.group.start_all()
        yield cluster


# --- servers without TLS ----------------------------------------------------------------------------------------------


def section(name, lines):
    return f"    {name}\n" + "".join(f"        {line}\n" for line in lines)


def postgres_with(cluster, options):
    return ["plugin = pgsql", "recovery_user = txagent_recovery",
            f'conninfo = "{cluster.postgres.conninfo("txagent")} {options}"']


def mariadb_with(cluster, *lines):
    return ["plugin = mysql", f'socket = "{cluster.mariadb.socket}"', "user = txagent", "database = bank", *lines]


def option_file(cluster, name, *lines):
    return "default_file = " + cluster.write(f"{name}.cnf", "\n".join(["[client]", *lines, ""]))


def expect_refusals(cluster, cases):
    """cases: the name of a resource manager -> its lines, and a word of the reason why the agent does not connect."""
    cluster.sections["many"] = "".join(section(name, lines) for name, (lines, _) in cases.items())
    cluster.start_agent("many")
    reasons = {}

    def are_refused():
        rms = cluster.ask_agent("many", "status").get("rms", [])
        connected = [rm["rm"] for rm in rms if rm["up"]]
        assert not connected, f"the agent refuses each: {connected}"
        reasons.update({rm["rm"]: rm["connection_error"] for rm in rms})
        return rms and all(cases[name][1] in reason for name, reason in reasons.items())

    try:
        poll(are_refused, 60, "the agent names each reason")
    except Failure as failure:
        raise Failure(f"{failure}: {reasons}") from None
    finally:
        cluster.processes.pop("agent_many").kill()


def test_no_option_ends_in_plain_text(cluster):
    authority = cluster.path("ca.pem")
    included = option_file(cluster, "inner", f"ssl-ca={authority}").split()[-1]
    service = f"[secure]\nsslrootcert={authority}\n"
    cluster.extra_environment = {"PGSERVICEFILE": cluster.write("services", service)}
    expect_refusals(cluster, {
        "verify": (mariadb_with(cluster, "ssl_verify = 1"), "TLS"),
        "no_verify": (mariadb_with(cluster, "ssl_verify = 0"), "TLS"),
        "authority": (mariadb_with(cluster, f"ssl_ca = {authority}", "ssl_verify = 0"), "TLS"),
        "in_file": (mariadb_with(cluster, option_file(cluster, "file", f"ssl-ca = {authority}")), "TLS"),
        "mode_of_mysql": (mariadb_with(cluster, option_file(cluster, "mode", "ssl-mode=REQUIRED")), "TLS"),
        "misspelt": (mariadb_with(cluster, option_file(cluster, "misspelt", f"loose-sslca={authority}")), "TLS"),
        "included": (mariadb_with(cluster, option_file(cluster, "outer", f"!include {included}")), "TLS"),
        "no_file": (mariadb_with(cluster, f"default_file = {cluster.path('missing.cnf')}"), "cannot be read"),
        "service": (postgres_with(cluster, "service=secure"), "sslmode")})


def test_options_that_would_be_ignored_are_errors(cluster):
    authority = cluster.path("ca.pem")
    http, https = (["plugin = http", f"url = {scheme}://localhost/pay"] for scheme in ("http", "https"))
    wrong = []
    for lines, variables, word in (
            (mariadb_with(cluster, 'ssl_ca = ""'), {}, "value is missing"),
            (mariadb_with(cluster, f"ssl_key = {cluster.path('ca.key')}"), {}, "needs ssl_cert"),
            (mariadb_with(cluster, f"sslca = {authority}"), {}, "unknown key"),
            (postgres_with(cluster, f"sslrootcert={authority}"), {}, "sslmode=verify-full"),
            (postgres_with(cluster, "sslrootcert=''"), {}, "sslmode=verify-full"),
            (postgres_with(cluster, f"sslmode=prefer sslcert={authority}"), {}, "sslmode=verify-full"),
            (postgres_with(cluster, "sslmode=require sslrootcert=/nowhere"), {}, "cannot be read"),
            (postgres_with(cluster, "ssl_mode=require"), {}, "ssl_mode"),
            (postgres_with(cluster, ""), {"PGSSLROOTCERT": authority}, "sslmode=verify-full"),
            ([*http, f"ssl_ca = {authority}"], {}, "https://"),
            ([*https, 'ssl_ca = ""'], {}, "value is missing"),
            ([*https, f"ssl_key = {cluster.path('ca.key')}"], {}, "needs ssl_cert")):
        if lines[0] == http[0] and not os.path.exists(os.path.join(cluster.build, "plugins/http/.libs/txc_rm_http.so")):
            continue
        cluster.sections["one"], cluster.variables = section("one", lines), variables
        code, _, said = cluster.tool("txagent", "--check-config", "--config",
                                     cluster.write("one.cfg", cluster.agent_config("one")))
        cluster.variables = {}
        if code == 0 or word not in said:
            wrong.append((lines[-1], variables, said))
    assert not wrong, f"each is refused: {wrong}"


def test_the_tx_library_opens_no_connection_in_plain_text(cluster):
    authority = cluster.path("ca.pem")
    for lines, word in (
            (["kind = pgsql", f'conninfo = "{cluster.postgres.conninfo()} sslrootcert={authority}"'], "sslmode"),
            (["kind = mysql", f'socket = "{cluster.mariadb.socket}"', "user = root",
              option_file(cluster, "tx", f"ssl-ca={authority}")], "TLS")):
        name = "bank_pg" if "pgsql" in lines[0] else "bank_my"
        path = configuration(cluster, user="txagent")["TXCOORD_TX_CONFIG"]
        with open(path, encoding="utf-8") as file:
            text = re.sub(rf"    {name}\n(        .*\n)+", section(name, lines), file.read())
        cluster.variables = {"TXCOORD_TX_CONFIG": cluster.write("tx.cfg", text)}
        code, out, said = cluster.tool("doc/examples/tx_connections")
        cluster.variables = {}
        assert code != 0 and word in out + said, f"{name} is refused: {out + said}"


def test_txctl_setup_opens_no_connection_in_plain_text(cluster):
    authority = cluster.path("ca.pem")
    for url, word in ((f"postgresql://postgres@/bank?host={cluster.postgres.folder}&sslrootcert={authority}",
                       "sslmode"),
                      (f"mariadb://root@/bank?socket={cluster.mariadb.socket}&ssl_verify=0", "TLS")):
        done = subprocess.run(setup_command(url, "--dry-run"), stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              check=False)
        assert done.returncode != 0 and word in done.stderr, f"{url} is refused: {done.stderr}"


# --- servers with TLS -------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def tls_servers(cluster):
    """Both servers are started anew, with TCP."""
    for server in (cluster.postgres, cluster.mariadb):
        certificate, key = (os.path.join(server.folder, f"server.{kind}") for kind in ("pem", "key"))
        owner = server.user.get("user", os.getuid()), server.user.get("group", os.getgid())
        for source, target in (("server.pem", certificate), ("server.key", key)):
            subprocess.run(["install", "-m", "600", cluster.path(source), target], check=True)
            os.chown(target, *owner)
        server.stop()
        if server is cluster.postgres:
            server.settings[0] = f"listen_addresses={ADDRESS}"
            server.settings += ["ssl=on", f"ssl_cert_file={certificate}", f"ssl_key_file={key}"]
        else:
            server.port = free_port()
            server.options = ["--skip-networking=0", "--skip-name-resolve", f"--bind-address={ADDRESS}",
                              f"--port={server.port}", f"--ssl-cert={certificate}", f"--ssl-key={key}"]
        server.start()
    cluster.mariadb.install(host="%")
    cluster.mariadb.sql("ALTER USER txagent@'%', txagent_recovery@'%' REQUIRE SSL")


def use(cluster, authority):
    """Agents that trust this authority."""
    file = cluster.path(f"{authority}.pem")
    cluster.sections["pg"] = f"""    bank_pg
        plugin = pgsql
        conninfo = "host=localhost hostaddr={ADDRESS} dbname=bank user=txagent sslmode=verify-full sslrootcert={file}"
"""
    cluster.sections["my"] = f"""    bank_my
        plugin = mysql
        host = {ADDRESS}
        port = {cluster.mariadb.port}
        user = txagent
        database = bank
        ssl_ca = {file}
"""
    for kind in cluster.agents:
        cluster.start_agent(kind)


@pytest.mark.usefixtures("tls_servers")
def test_a_certificate_is_verified_if_any_option_says_so(cluster):
    """The system does not know the authority of the test."""
    def over_tcp(*lines):
        return ["plugin = mysql", f"host = {ADDRESS}", f"port = {cluster.mariadb.port}", "user = txagent",
                "database = bank", *lines]

    expect_refusals(cluster, {
        "verify": (over_tcp("ssl_verify = 1"), "certificate"),
        "mode_of_mysql": (over_tcp(option_file(cluster, "identity", "ssl-mode=VERIFY_IDENTITY")), "certificate"),
        "overruled": (over_tcp("ssl_verify = 1", option_file(cluster, "lax", "ssl-verify-server-cert=0")),
                      "certificate")})


@pytest.mark.usefixtures("tls_servers")
def test_a_transfer_over_tls(cluster):
    use(cluster, "ca")
    cluster.wait_ready()
    before = balances(cluster)
    code, out, said = cluster.txsql(r"\begin", "@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = 1;",
                                    "@bank_my UPDATE acct SET bal = bal + 5 WHERE id = 1;", r"\commit")
    assert code == 0, f"it is committed: {(out, said)}"
    assert balances(cluster) == (before[0] - 5, before[1] + 5), "both sides moved"
    sql = ("SELECT count(*) FILTER (WHERE ssl), count(*) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) "
           "WHERE usename IN ('txagent', 'txagent_recovery')")
    encrypted, every = cluster.postgres.rows(sql)[0]
    assert encrypted == every != "0", f"the agent's sessions are encrypted: {(encrypted, every)}"


@pytest.mark.usefixtures("tls_servers")
def test_a_server_of_another_authority_is_refused(cluster):
    use(cluster, "other")
    for kind in cluster.agents:
        def refused(kind=kind):
            rm = cluster.ask_agent(kind, "status").get("rms", [{"up": True}])[0]
            return not rm["up"] and "certificate" in rm["connection_error"].lower()
        poll(refused, 30, f"the agent of {kind} names the certificate")


def test_an_unknown_certificate_is_refused_at_a_local_address_too(cluster):
    certificate, key = cluster.path("other.pem"), cluster.path("other.key")
    os.chmod(key, 0o644)  # The server runs as another user.
    cluster.mariadb.stop()
    cluster.mariadb.options = [f"--ssl-cert={certificate}", f"--ssl-key={key}"]
    cluster.mariadb.start()
    expect_refusals(cluster, {"self_signed": (mariadb_with(cluster, "ssl_verify = 1"), "certificate")})
