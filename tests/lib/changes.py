# SPDX-License-Identifier: Apache-2.0
"""The procedures of doc/operations/cluster.md, for each kind of installation.py.  Each runs under load."""
import zmq

from installation import blocks
from network import HUB


def differences(heading):
    return blocks("cluster.md", heading, "diff")


def secret_keys(site):
    return {path.read_text().split()[-1] for path in site.home.glob("cluster/*/*.key")
            if "PRIVATE KEY" not in path.read_text()}


def check_revoked(site, secrets):
    assert secrets
    keyring = (site.home / "cluster/keyring").read_text()
    assert not [secret for secret in secrets if zmq.curve_public(secret.encode()).decode() in keyring]


def check_refused(site, command):
    said = site.refused(command)
    assert "refuses the key" in said or "no client or operator with this key" in said, said


def add_and_remove_a_database(site):
    keys = secret_keys(site)
    use = ("TXCOORD_CONFIG=given/application/client.cfg txsql -c '\\begin' -c '@orders UPDATE acct SET bal = 1' "
           "-c '@bank_my UPDATE acct SET bal = bal WHERE id = 9' -c '\\commit'")
    site.change(*differences("Add a database"))
    assert "committed" in site.must(use)
    site.change(*differences("Remove a database"))
    site.refused(use)
    assert secret_keys(site) == keys
    for number in site.members():  # No leader remembers the database, or its agents.
        site.must(f"TXCOORD_CONFIG=cluster/operator/client.cfg txctl leader transfer {number} --timeout 1m")
        site.await_health()
        assert {rm["rm"] for rm in site.status()["rms"]} == {"bank_pg", "bank_my"}
    site.must(f"txctl setup --remove postgres://postgres@{site.network.address(HUB)}/orders")


def add_and_revoke_a_key(site):
    in_c = "TXCOORD_CONFIG=given/reports/client.cfg txsql -c '@bank_pg SELECT 1'"
    over_http = [f"curl -sS --fail-with-body https://{gate}/v1/transactions --json '{{\"timeout\": 1}}' "
                 "--cacert given/reports/ca.pem "
                 '-H "Authorization: Bearer $(tail -n 1 given/reports/reports.key)"' for gate in site.scraped]
    site.change(*differences("Add a key"))
    for command in (in_c, *over_http):
        site.must(command)
    site.change(*differences("Revoke a key"))
    for command in (in_c, *over_http):
        check_refused(site, command)
    assert not (site.home / "cluster/reports").exists()


def replace_the_key_of_the_application(site):
    before = secret_keys(site)
    site.must("cp -rT given/application stolen")
    site.change(differences("Replace a key")[0])
    assert len(before - secret_keys(site)) == 1
    check_refused(site, "TXCOORD_CONFIG=stolen/client.cfg txsql -c '@bank_pg SELECT 1'")


def replace_the_keys_of_daemons(site):
    before = secret_keys(site)
    site.change(differences("Replace a key")[1])
    check_revoked(site, before - secret_keys(site))


def replace_the_keys_of_people(site):
    before = secret_keys(site)
    site.edit("     console\n-        key = 1\n+        key = 2")
    site.change("-        key = 1\n+        key = 2\n \n monitors")
    assert len(before - secret_keys(site)) == 2
    check_revoked(site, before - secret_keys(site))


def change_the_passwords(site):
    address = site.network.address(HUB)
    logins = [f"PGPASSWORD=$(head -n 1 bank_pg/$user.password) psql -h {address} -U $user bank -c ''",
              f"MYSQL_PWD=$(head -n 1 bank_my/$user.password) mariadb -h {address} -u $user -e 'DO 1'"]
    site.must("cp -rT cluster/passwords old")
    site.edit(*differences("Change the passwords of a database"))
    site.change("-        password = 1\n+        password = 2")
    for login in (f"user={user}; {login}" for user in ("txagent", "txagent_recovery") for login in logins):
        site.must(f"cd cluster/passwords; {login}")
        site.refused(f"cd old; {login}")


def change_a_setting(site):
    site.change(*differences("Change a setting"))


PROCEDURES = [add_and_revoke_a_key, replace_the_key_of_the_application, replace_the_keys_of_daemons,
              replace_the_keys_of_people, change_the_passwords, add_and_remove_a_database, change_a_setting]
