/* SPDX-License-Identifier: Apache-2.0 */
/*
 * refusals.h - the texts with which both plugins refuse to set a database up.
 */
#ifndef SHARED_REFUSALS_H
#define SHARED_REFUSALS_H

/* The reason why `txctl setup` does not add the table of participants. */
#define THREE_PHASE_OF_0_3                                                                                   \
    "a three-phase commit is prepared, and has no table: let version 0.3 end it. If the table was dropped, " \
    "end the branch in the database, as txctl show says"

/* The arguments: the other accounts, the missing option (twice), and the default that it would have. */
#define OTHER_ACCOUNTS_FORMAT                                                                                \
    "this database is set up for other accounts (%.70s): give %s with the one that the agent uses, as it "   \
    "is written here, or %s %.40s to add an account"

#endif
