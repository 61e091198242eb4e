/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "shared/findings.h"

#include <inttypes.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/accept.h"
#include "dialect/link.h"

void findings_add (const findings_t *self, const txc_rm_finding_t *finding)
{
    self->found (self->arg, finding);
}

void findings_judge (const findings_t *self, bool is_wrong, const char *fine, const txc_rm_finding_t *wrong)
{
    findings_add (self, is_wrong ? wrong : &(txc_rm_finding_t){.check = wrong->check, .text = fine});
}

void findings_rights (const findings_t *self, const char *refusal)
{
    findings_judge (self, refusal != NULL, "the agent's accounts have the privileges that they need",
                    &(txc_rm_finding_t){.check = "rights",
                                        .result = TXC_RM_FAILURE,
                                        .text = refusal,
                                        .consequence = "transactions can fail, and the agent will refuse the "
                                                       "database when it connects again",
                                        .remedy = "repair this, and check again: txctl doctor"});
}

void findings_key (const findings_t *self, const char *key, const char *error)
{
    char text[400];
    if (error)
        snprintf (text, sizeof text, "the key %s cannot run transactions: %s", key, error);
    else
        snprintf (text, sizeof text, "the account of the key %s works", key);

    findings_judge (self, error != NULL, text,
                    &(txc_rm_finding_t){.check = "key_account",
                                        .result = TXC_RM_WARNING,
                                        .text = text,
                                        .consequence = "the applications with this key get errors",
                                        .remedy = "repair the account, and check again: txctl doctor"});
}

/* True for a Unix socket, 127.0.0.1 and ::1. */
static bool s_is_local (int socket)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
        struct sockaddr_storage room;
    } peer = {.room = {0}};
    socklen_t size = sizeof peer;
    if (getpeername (socket, &peer.any, &size) != 0)
        return true; /* the connection is lost, which the next query reports */

    if (peer.any.sa_family == AF_INET)
        return peer.v4.sin_addr.s_addr == htonl (INADDR_LOOPBACK);
    return peer.any.sa_family != AF_INET6 || IN6_IS_ADDR_LOOPBACK (&peer.v6.sin6_addr);
}

void findings_tls (const findings_t *self, int socket, bool is_encrypted, bool is_verified,
                   bool accepts_plain_text, const char *remedy)
{
    bool is_safe = is_encrypted && is_verified;
    findings_judge (
        self, !is_safe && !s_is_local (socket),
        is_safe ? "the connection is encrypted, and the server is verified"
                : "the connection does not leave the agent's machine",
        &(txc_rm_finding_t){
            .check = accepts_plain_text && !is_safe ? LINK_PLAIN_TEXT : "tls",
            .result = TXC_RM_WARNING,
            .text = is_encrypted ? "the connection uses TLS, but the server's certificate is not verified"
                                 : "the connection to the server is not encrypted",
            .consequence = "an attacker in the network can read and change statements and their results",
            .remedy = remedy});
}

enum {
    OWN_CONNECTIONS =
        5, /* of the recovery account, beside one for each lock: four of the agent, and one of its standby */
    BUDGET_LEAST = 2
};

uint32_t findings_connection_budget (uint64_t max_connections, uint64_t n_own, uint64_t n_served)
{
    /* A quarter of the connections is left to other programs. */
    uint64_t room = max_connections * 3 / 4;
    if (n_own < n_served)
        room = room * n_own / n_served;

    /* A transaction can have branches in several of these databases. */
    uint64_t least = n_own > 1 ? 2 * BUDGET_LEAST : BUDGET_LEAST, reserved = n_own + OWN_CONNECTIONS;
    return (uint32_t) (room < reserved + least ? least : room - reserved);
}

void findings_connections (const findings_t *self, uint64_t max_connections, uint64_t n_served)
{
    uint64_t needed = n_served + OWN_CONNECTIONS + findings_connection_budget (0, n_served, n_served);
    char text[128], remedy[96];
    snprintf (text, sizeof text,
              "max_connections is %" PRIu64 ", and agents serve %" PRIu64 " of the server's databases",
              max_connections, n_served);
    snprintf (remedy, sizeof remedy, "raise max_connections to at least %" PRIu64, (needed * 4 + 2) / 3);

    findings_judge (
        self, max_connections * 3 / 4 < needed, text,
        &(txc_rm_finding_t){.check = "connections",
                            .result = TXC_RM_WARNING,
                            .text = text,
                            .consequence = "the agents can leave too few connections to other programs",
                            .remedy = remedy});
}

void findings_tell_administrator (void *arg, const txc_rm_finding_t *finding)
{
    const txc_rm_setup_t *request = *(const txc_rm_setup_t **) arg;
    if (finding->result == TXC_RM_FINE || !finding->remedy)
        return;

    /* txcoord dev promises nothing about a failover. */
    bool is_about_failover =
        accept_covers (ACCEPT_ASYNCHRONOUS, finding->check) || strcmp (finding->check, "binlog_format") == 0;
    if (request->is_development && is_about_failover)
        return;

    bool is_task = finding->result >= TXC_RM_RISK;
    const char *prefix = finding->result == TXC_RM_WARNING ? "Warning: " : "Note: ";
    char text[1400];
    snprintf (text, sizeof text, "%s%.600s [%s]\n  consequence: %s%s\n  remedy: %s", is_task ? "" : prefix,
              finding->text, finding->check, finding->consequence,
              finding->result == TXC_RM_UNSAFE ? "; so the agent will refuse transactions" : "",
              finding->remedy);

    request->say (request->arg, is_task ? TXC_RM_SAY_TASK : TXC_RM_SAY_NOTE, text);
}
