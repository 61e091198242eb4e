/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "patience.h"

#include "core/client/client.h"

uint32_t patience_ms;

/* The linker's names, for the function and for the one that calls it instead. */
client_t *__real_client_new (const client_config_t *config);
client_t *__wrap_client_new (const client_config_t *config);

client_t *__wrap_client_new (const client_config_t *config)
{
    client_config_t patient = *config;
    patient.retry_ms = patient.retry_max_ms = patience_ms;
    return __real_client_new (&patient);
}
