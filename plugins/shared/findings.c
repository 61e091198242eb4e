#include "config.h"

#include "shared/findings.h"

#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>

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
                                        .remedy = "repair this, and run txctl doctor again"});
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
                                        .remedy = "repair the account, and run txctl doctor again"});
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
                   const char *remedy)
{
    bool is_safe = is_encrypted && is_verified;
    findings_judge (
        self, !is_safe && !s_is_local (socket),
        is_safe ? "the connection is encrypted, and the server is verified"
                : "the connection does not leave the agent's machine",
        &(txc_rm_finding_t){
            .check = "tls",
            .result = TXC_RM_WARNING,
            .text = is_encrypted ? "the connection uses TLS, but the server's certificate is not verified"
                                 : "the connection to the server is not encrypted",
            .consequence = "an attacker in the network can read and change statements and their results",
            .remedy = remedy});
}
