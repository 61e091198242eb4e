/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "patience.h"

#include "core/client/client.h"

uint32_t patience_ms;

/* The linker's names, for the function and for the one that calls it instead. */
session_t *__real_session_new (const session_config_t *config);
session_t *__wrap_session_new (const session_config_t *config);

session_t *__wrap_session_new (const session_config_t *config)
{
    session_config_t patient = *config;
    patient.retry_ms = patient.retry_max_ms = patience_ms;
    return __real_session_new (&patient);
}
