/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/apply/gateways.h"

#include <inttypes.h>
#include <string.h>

#include "net/keyring.h"
#include "txctl/apply/certificate.h"
#include "txctl/ctl.h"

/* A cluster that nobody changes must not stop, so the certificates last long.  No client can learn of a
 * revoked one: after a theft, the operator replaces the authority. */
enum { AUTHORITY_DAYS = 30 * 365, CERTIFICATE_DAYS = 10 * 365, RENEWAL_DAYS = 2 * 365 };

bool gateways_check_choice (description_t *description, const layout_t *present, const char *directory)
{
    bool is_chosen = present->gate_transport || config_line (description->config, "gate_transport") > 0;
    if (is_chosen || !layout_has_gateway (present) || !layout_has_gateway (&description->wanted))
        return true;

    return ctl_refuse ("the gateways of this cluster have no certificate from txctl, so keys may cross the "
                       "network in plain text. "
                       "Nothing was changed. Add one of these lines to %s/" DESCRIPTION_FILE
                       ", and run the command again:\n"
                       "    gate_transport = " GATE_TLS
                       "           # clients then need https://, and the file " GATEWAYS_AUTHORITY_FILE "\n"
                       "    gate_transport = " GATE_PLAIN_TEXT "    # as before\n"
                       "See \"Give the gateways TLS\" in CHANGELOG.md",
                       directory);
}

const char *gateways_trusted (const layout_t *layout, region_t *region)
{
    return region_printf (region, "%s%s", layout->authority->certificate,
                          layout->former_authority ? layout->former_authority : "");
}

const char *gateways_further_names (description_t *description)
{
    const char *names = config_string (description->config, "gate_names");
    return names ? names : "";
}

/* Returns the first certificate that was made for this purpose, and is valid for so many days, or NULL. */
static const layout_certificate_t *s_reuse (const layout_certificate_t *present,
                                            const layout_certificate_t *verified, uint64_t purpose,
                                            unsigned days)
{
    const layout_certificate_t *candidates[] = {present, verified};
    for (size_t i = 0; i < sizeof candidates / sizeof *candidates; i++)
        if (candidates[i] && candidates[i]->purpose == purpose &&
            certificate_days_left (candidates[i]) >= days)
            return candidates[i];
    return NULL;
}

static const layout_certificate_t *s_keep (layout_certificate_t certificate, uint64_t purpose,
                                           region_t *region)
{
    layout_certificate_t *copy = region_alloc (region, 1, sizeof *copy);
    *copy = certificate;
    copy->purpose = purpose;
    return copy;
}

static void s_plan_authority (description_t *description, const layout_t *present, const layout_t *verified,
                              layout_t *next)
{
    region_t *region = &description->region;
    uint64_t version = (uint64_t) config_int (description->config, "gate_authority");
    next->authority = s_reuse (present->authority, verified->authority, version, CERTIFICATE_DAYS);
    if (!next->authority) {
        const char *name =
            region_printf (region, "txcoord %016" PRIx64 " authority %" PRIu64, next->id, version);
        next->authority = s_keep (certificate_new_authority (name, AUTHORITY_DAYS, region), version, region);
    }

    /* Clients must trust both authorities while the gateways change one after the other. */
    bool is_replaced = verified->authority && strcmp (verified->authority->key, next->authority->key) != 0;
    next->former_authority = is_replaced ? verified->authority->certificate : NULL;
}

/* The loopback names are for a tunnel of ssh or kubectl. */
static const char *s_hosts (description_t *description, const layout_principal_t *gateway)
{
    region_t *region = &description->region;
    const char *hosts = region_printf (region, "%s,localhost,127.0.0.1,::1,%s", gateway->address,
                                       gateways_further_names (description));
    if (!description->wanted.is_kubernetes)
        return hosts;

    const char *service =
        region_printf (region, "%s-http", config_string (description->config, "kubernetes/name"));
    const char *full =
        region_printf (region, "%s.%s", service, config_string (description->config, "kubernetes/namespace"));
    return region_printf (region, "%s,%s,%s,%s.svc,%s.svc.%s", hosts, service, full, full, full,
                          config_string (description->config, "kubernetes/domain"));
}

static const layout_certificate_t *s_plan_certificate (description_t *description, const layout_t *verified,
                                                       const layout_t *next,
                                                       const layout_principal_t *gateway)
{
    /* A machine that gets a new key for the cluster also gets a new one for TLS. */
    region_t *region = &description->region;
    const char *hosts = s_hosts (description, gateway);
    const char *basis = region_printf (region, "%s %s %s", hosts, gateway->key, next->authority->certificate);
    uint64_t purpose = keyring_digest_of (basis, strlen (basis));

    const layout_principal_t *earlier = layout_principal (verified, PRINCIPAL_HOST, gateway->name);
    const layout_certificate_t *certificate =
        s_reuse (gateway->tls, earlier ? earlier->tls : NULL, purpose, RENEWAL_DAYS);
    if (certificate)
        return certificate;
    return s_keep (certificate_new_server (next->authority, hosts, CERTIFICATE_DAYS, region), purpose,
                   region);
}

/* The authority exists before any gateway uses it, so that clients can get it before a change to TLS. */
void gateways_plan (description_t *description, const layout_t *present, const layout_t *verified,
                    layout_t *next)
{
    const layout_t empty = layout_empty();
    if (!verified)
        verified = &empty;
    next->gate_transport = description->wanted.gate_transport;
    s_plan_authority (description, present, verified, next);

    const layout_t planned = *next;
    next->principals.n = 0;
    PRINCIPALS_EACH (&planned, one) {
        layout_principal_t principal = *one;
        bool needs_tls = principal_is_gateway (one) && strcmp (next->gate_transport, GATE_TLS) == 0;
        principal.tls = needs_tls ? s_plan_certificate (description, verified, next, one) : NULL;
        layout_add_principal (next, &principal, &description->region);
    }
}
