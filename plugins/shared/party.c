/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "shared/party.h"

#include <stdio.h>
#include <string.h>

#include "base/cut.h"
#include "dialect/sql_mask.h"

static const char *s_join (const char *who, const char *statement, char text[TEXT_MAX + 1])
{
    cut_format (text, TEXT_MAX + 1, "%s%s%s", who, *statement ? ": " : "", statement);
    return text;
}

txc_rm_party_t party_describe (listed_session_t session, party_texts_t *texts)
{
    if (!session.who)
        return (txc_rm_party_t){};

    char masked[TEXT_MAX + 1];
    const char *statement = session.statement ? session.statement : "";
    sql_mask (statement, session.is_mysql, masked, sizeof masked);
    return (txc_rm_party_t){
        .text = s_join (session.who, session.is_in_own_database ? statement : masked, texts->text),
        .without_values = s_join (session.who, masked, texts->without_values)};
}
