/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mutant.h - rules that the simulator can switch off.
 *
 * MUTANT (NAME) is true while that mutant is chosen, so that a test can show that the simulator notices when
 * the rule at that place is missing. The product contains no mutants: mutants.txt inserts them into a copy
 * of src/core. The core's own invariants are off while a mutant is chosen, so the simulator must detect the
 * fault from the behaviour alone.
 */
#ifndef TESTS_SIM_MUTANT_H
#define TESTS_SIM_MUTANT_H

#include "base/check.h"

/* clang-format off */
#define MUTANT_MAP(X)                                                                                                \
    X (COPY_IGNORES_LEARNED, "a copy is not asked for a commit that the log has learned from participants")          \
    X (COPY_SERVES_AT_ONCE, "a database takes new branches before it is compared with the log")                      \
    X (COPY_NEEDS_ONLY_ENDED, "a copy is not asked for the commits that have not ended")                             \
    X (COPY_IGNORES_VOTES, "a yes under a former lock commits, although the served copy lacks its branch")           \
    X (COPY_MAY_LACK_COMMITS, "a copy that lacks an ended commit needs no consent")                                  \
    X (COPY_MAY_HAVE_GAP, "a copy that is older than the history needs no consent")                                  \
    X (COPY_PREPARED_IS_LOST, "a copy that has a commit as a prepared branch needs consent")                         \
    X (COPY_HELD_IN_MEMORY, "only the memory of the agent knows that a copy needs consent")                          \
    X (COPY_HELD_GETS_NO_ORDERS, "the prepared branches of a copy wait for consent, too")                            \
    X (ABANDONED_KEEPS_LEASE, "a prepared branch of a disconnected session waits for the lease")                     \
    X (ABANDONED_STAYS_OPEN, "an open branch of a disconnected session waits for the lease")                         \
    X (SETTLE_ABORTS_OPEN, "a question about an open branch of a disconnected session proves its rollback")          \
    X (SETTLE_ABORT_PROVES, "another process's Abort proves a rollback, although a branch may commit in one phase")  \
    X (SETTLE_IGNORES_SWEEP, "the leader believes a missing marker that a sweep may have deleted")                   \
    X (SETTLE_NAMES_READER, "any enlisted branch counts as the deciding one")                                        \
    X (ROUND_NO_CLEANUP, "a branch that was left to its agent stays open on its connection")                         \
    X (ROUND_ANY_STEP_IS_LAST, "the last step of a script is called the last one of the commit")                     \
    X (ROUND_STALE_LOCK, "the end of a branch tests the lock with which the branch began")                           \
    X (ROUND_UNSERVED_FAILS, "an enlist fails if the lock of the agent was not held")                                \
    X (ROUND_VOTE_UNREAD, "a rollback takes a branch that has voted early for an open one")                          \
    X (ROUND_LAST_ERROR_IGNORED, "the scripts do not hear that the program has sent its own COMMIT")                 \
    X (ROUND_VETO_IGNORED, "a prepared branch commits although its script has objected")                             \
    X (SCRIPT_PG_NO_MARKER, "PostgreSQL: a branch is prepared without its marker")                                   \
    X (SCRIPT_PG_WRITER_READS, "PostgreSQL: the habit of a session replaces the answer whether a branch has written") \
    X (SCRIPT_PG_COMMIT_UNNOTICED, "PostgreSQL: the program's own COMMIT is taken for a rollback")                   \
    X (SCRIPT_PG_LOST_COMMIT_UNSENT, "PostgreSQL: a commit in one phase without an answer counts as not sent")       \
    X (SCRIPT_PG_ABSENT_IS_DONE, "PostgreSQL: a prepared branch that is gone counts as ended as decided")            \
    X (SCRIPT_PG_KEEPS_ROLE, "PostgreSQL: a session keeps the owner's role after its branch")                        \
    X (SCRIPT_PG_STAYS_READ_ONLY, "PostgreSQL: a session stays read-only after a rollback")                          \
    X (SCRIPT_PG_WARNING_IGNORED, "PostgreSQL: a prepare counts although the standby has not confirmed it")          \
    X (SCRIPT_MY_UNCHECKED, "MariaDB: a branch is prepared without a look at its marker")                            \
    X (SCRIPT_MY_LOST_COMMIT_UNSENT, "MariaDB: a commit in one phase without an answer counts as not sent")          \
    X (SCRIPT_MY_ALONE_UNPREPARED, "MariaDB: a single branch commits without a prepare, although there is a binary log") \
    X (SCRIPT_MY_WRITER_READS, "MariaDB: a callee's branch counts as a reader, whatever the counters say")           \
    X (SCRIPT_MY_PREPARED_REUSED, "MariaDB: a connection is reused while it holds a prepared branch")                \
    X (SCRIPT_XA_LOST_IS_ROLLED_BACK, "XA: a prepare or a commit without an answer counts as rolled back")           \
    X (SCRIPT_XA_NO_END, "XA: a branch is rolled back without xa_end")                                               \
    X (OFFER_LATE_EPOCH, "an early vote gets the epoch of the commit request")                                       \
    X (OFFER_ONE_PHASE, "a branch that may have voted early commits in one phase")                                   \
    X (OFFER_UNREPORTED_IS_NO, "an offer without a report counts as rolled back")                                 \
    X (OFFER_ROLLS_BACK_ALONE, "a branch that may have voted early is rolled back without the leader")               \
    X (LEADER_NO_BACK_OFF, "each election has the same time-out")                                                    \
    X (LEADER_IGNORES_DISK, "a leader whose disk hangs keeps leading")                                               \
    X (REMINDER_RUNS, "an agent takes a reminder for the statement that it lacks")                                   \
    X (REVOKED_NEEDS_NO_LEASE, "a client sends statements without an agent lease")                                   \
    X (REVOKED_LEASE_FROM_ANSWER, "an agent lease counts from the arrival of the answer")                            \
    X (REVOKED_LEASE_FOR_ANY_LIST, "an agent lease outlasts a change of the client's list")                          \
    X (REVOKED_NOT_AWAITED, "the leader does not wait for the end of an agent lease")                                \
    X (REVOKED_NOT_INHERITED, "a new leader ignores the agent leases of earlier ones")                               \
    X (RELAY_REFUSED, "a follower passes no request on to the leader")                                               \
    X (REPORT_FAILED_SNAPSHOT_COMMITS, "the commit of a snapshot succeeds after a failed read")                      \
    X (REPORT_SNAPSHOT_ROLLED_BACK, "the commit of a snapshot is told as a rollback")                                \
    X (REPORT_TAKES_BACK, "a commit answers \"unknown\" after it has answered \"committed\"")                        \
    X (REPORT_SETTLES_UNDECIDED, "a wait that ends counts as a commit without a decision")                           \
    X (REPORT_SETTLES_UNASKED, "a caller that waits for all branches is told the decision")                          \
    X (REPORT_NEVER_SETTLES, "a wait that ends after the decision gives \"unknown\"")                                \
    X (REPORT_UNKNOWN_HAS_CAUSE, "an unknown outcome keeps the code of its cause")                                   \
    X (REPORT_CONSEQUENCE_IS_REASON, "the consequence of a failed statement is the rollback's reason")               \
    X (REPORT_FAILURE_HIDES_CALL, "a failed statement replaces a missing receipt as the reason")                     \
    X (REPORT_FAILURE_HIDES_CANCEL, "a failed statement replaces a cancellation as the reason")                      \
    X (REPORT_LAST_WORD_UNKNOWN, "txc_run hears \"unknown\" for a rollback that is not confirmed")                   \
    X (REPORT_LAST_WORD_RETRYABLE, "txc_run may repeat calls of services before their rollback is confirmed")        \
    X (REPORT_REFUSED_WRITE_RETRYABLE, "a write in a read-only transaction looks like a failover")                   \
    X (LIST_FAILURE_COMMITS, "a commit overlooks a failed statement that was not undone")                            \
    X (LIST_FAILURE_STAYS, "a rollback to a savepoint does not undo a failure")                                      \
    X (LIST_CONSEQUENCE_REPLACES, "a later failure replaces one that was not undone")                                \
    X (LIST_UNDONE_ACROSS_DATABASES, "one savepoint undoes the failure of a list with several databases")            \
    X (LIST_OPEN_COPY_COMMITS, "a commit overlooks a COPY without an end")                                           \
    X (LIST_OVERTAKES_COPY, "a statement follows a COPY without an end")                                             \
    X (LIST_REFUSAL_COMMITS, "a transaction commits after the library has refused a list")                           \
    X (LIST_FIRST_PIECE_ONLY, "a result ends with its first piece")                                                  \
    X (LIST_FETCHES_ANY_QUERY, "a fetch continues a later query")                                                    \
    X (LIST_ALL_AT_ONCE, "the parts of an ordered list are sent together")                                           \
    X (LIST_BLAMES_BY_PART, "a failed statement is counted within its part")                                         \
    X (LIST_PREPARES_ANY_KIND, "a list prepares its branches although no commit follows")                            \
    X (LIST_PREPARES_ONLY_BRANCH, "a commit's statements prepare its only branch")                                   \
    X (BATCH_REPEATS_IN_PARALLEL, "a caller that runs again visits its databases at once")                           \
    X (BATCH_REPEATS_UNKNOWN, "callers run again after an unknown outcome")                                          \
    X (BATCH_NEVER_REPEATS, "a caller fails with another one's statement")                                           \
    X (BATCH_FIRST_ERROR_HIDES_LASTING, "another database's error hides a write that was not rolled back")           \
    X (BATCH_REPEATS_LASTING, "a write that was not rolled back runs again")                                         \
    X (BATCH_BLAMES_BY_BATCH, "a failed statement is counted within the batch")                                      \
    X (BATCH_SWAPS_RESULTS, "a caller gets the results of the first one")                                            \
    X (BATCH_MIXES_OPTIONS, "callers with different options share a batch")                                          \
    X (BATCH_TAKES_ALL_TIME, "a batch leaves its callers no time to run alone")                                      \
    X (BATCH_KEEPS_LANE, "a batch that waits for a lock keeps its lane")                                             \
    X (BATCH_REFUSAL_COMMITS, "a caller commits after its other work was refused")                                   \
    X (LEADER_NO_REST, "the group hands over more than once a minute")                                               \
    X (POOL_STALLS_UNREPORTED, "the deadlock detector does not hear of waits for connections")                       \
    X (POOL_WITHOUT_LIMIT, "a holder gets a place although none is free")                                            \
    X (POOL_NEVER_LEFT, "a stopping agent does not say that it has left no branch")                                  \
    X (POOL_NEVER_STOPS, "a stopping agent waits out its whole time")                                                \
    X (POOL_COMMIT_BETWEEN_AGENTS, "an enlisted branch does not wait for the next agent")                            \
    X (BARRIER_EARLIER_QUERY, "a batch of votes passes with a query that is older than some of them")                \
    X (BARRIER_EARLIER_POLL, "the position comes from a poll that began before the query")                           \
    X (BARRIER_ANY_LOCK, "a vote passes with the position of another server")                                        \
    X (BARRIER_EARLIER_LEADER, "a vote that an earlier leader has had counts as replicated")                         \
    X (BARRIER_OPEN_AT_STOP, "an agent that stops as planned lets the votes pass")                                   \
    X (BARRIER_OPEN_IN_PAUSE, "a vote that arrives in a snapshot's pause does not wait for standbys")                \
    X (BARRIER_NOT_FOR_LIBRARY, "a vote that a library passes on does not wait for standbys")                        \
    X (BARRIER_NOT_FOR_LAST, "the commit of a last resource does not wait for standbys")                             \
    X (BARRIER_AWAITS_BACKUP, "votes wait for a backup")                                                             \
    X (BARRIER_BACKUP_CONFIRMS, "a synchronous backup stands in for a standby")                                      \
    X (BARRIER_AWAITS_CATCH_UP, "votes wait for a standby that is catching up")                                      \
    X (BARRIER_MISSES_FIRST_STANDBY, "only the first scan looks for standbys")                                       \
    X (BARRIER_STAYS_SYNCHRONOUS, "a server that has left its synchronous mode still counts as synchronous")         \
    X (BARRIER_TRUSTS_SYNCHRONOUS, "a branch that is prepared in a synchronous server counts as replicated")         \
    X (BARRIER_DROPS_VANISHED, "a standby stops counting as soon as it leaves the list")                             \
    X (MAJORITY_OF_PRESENT, "an outvoted standby no longer counts among the servers")                                \
    X (MAJORITY_NOT_NEEDED, "a minority of the servers suffices")                                                    \
    X (MAJORITY_NOT_ENOUGH, "votes wait for each standby, although a majority has them")                             \
    X (MAJORITY_OF_OLD_TIMELINE, "the position of a sender that does not stream counts")                             \
    X (STANDBY_STAYS_IN_STEP, "a sender that no longer streams stays in step")                                       \
    X (STANDBY_SILENT_PAYS, "a silent standby is left out for its earlier cost")                                     \
    X (STANDBY_SILENT_VANISHES, "a silent standby that leaves the list loses its time")                              \
    X (STANDBY_COST_RESTARTS, "a slow standby's cost starts again after each catch-up")                              \
    X (STANDBY_RETURNS_WHEN_IDLE, "a slow standby returns because the database is idle")                             \
    X (STANDBY_PAYS_FOR_POLLS, "a standby is blamed for the time before its position was read")                      \
    X (BARRIER_FORGETS_EARLY, "the log forgets an outcome that a standby still needs")                               \
    X (BARRIER_ALLOWS_3PC, "three-phase commit runs with an asynchronous standby")                                   \
    X (BARRIER_KILL_CONFIRMS, "plugin: a wait for a replica that a KILL has ended counts as a confirmation")         \
    X (BARRIER_FALLBACK_CONFIRMS, "plugin: a write counts as replicated after the fallback to asynchronous mode")    \
    X (REFUSAL_AFTER_PRECOMMIT, "a pre-committed terminator takes a refusal for an abort")                           \
    X (REFUSAL_AFTER_FORGOTTEN, "a terminator takes a refusal for an abort although the log has forgotten")          \
    X (SESSION_NOT_LOGGED, "a session is told to its client before SessionOpen is durable")                          \
    X (CLOSE_NOT_LOGGED, "a session is told closed before SessionClose is durable")                                  \
    X (COMMIT_BEFORE_DURABLE, "phase 2 begins before the Commit record is durable")                                  \
    X (DECISION_TOLD_EARLY, "decision_logged is answered before the Commit record is durable")                       \
    X (COMPLETED_TOLD_EARLY, "completed is answered when the decision is durable")                                   \
    X (TIMEOUT_WITHOUT_RECORD, "a time-out rolls back without an Abort record")                                      \
    X (ANY_NO_IS_FINAL, "a no that is not final is taken for a final one")                                           \
    X (COMMIT_AFTER_CLOSE, "a Commit behind its SessionClose is valid")                                              \
    X (MARK_PASSES_UNENDED, "a low-water mark takes commits off the record that have not ended")                     \
    X (HEURISTIC_LET_GO, "an agent may forget a heuristic that is not on record")                                    \
    X (FORGOTTEN_IS_ROLLED_BACK, "what is off the record is answered rolled back")                                   \
    X (ONE_YES_IS_ENOUGH, "a transaction commits when one branch voted yes")                                         \
    X (LAST_ASKED_BEFORE_INTENT, "the last resource is asked before Intent is durable")                              \
    X (INTENT_NOT_RESUMED, "a new leader does not know whose last resource was asked")                               \
    X (LAST_TIMES_OUT, "a time-out rolls back although the last resource was asked")                                 \
    X (LAST_NOT_LAST, "a last resource is asked together with all others")                                           \
    X (LAST_ABSENT_IS_NO, "a last resource votes no without a marker that refuses the branch")                       \
    X (LOST_TRY_IS_UNDONE, "a try whose answer was lost is not cancelled")                                           \
    X (TRY_WITHOUT_DEADLINE, "a service carries out a try however late it comes")                                    \
    X (CANCEL_LEAVES_NO_ROW, "a service forgets a cancel that comes before its try")                                 \
    X (LAPSED_IS_CONFIRMED, "a hold that has lapsed at the service counts as confirmed")                             \
    X (ANY_ANSWER_COUNTS, "an answer that does not repeat branch and state ends a try")                              \
    X (END_BEFORE_ACKS, "End is logged when one branch has acknowledged")                                            \
    X (ENDED_TOLD_EARLY, "agents are told that a transaction ended before End is durable")                           \
    X (NOT_RESUMED, "a new leader does not go on with phase 2")                                                      \
    X (PENDING_IS_ROLLBACK, "an inquiry about an open transaction is answered rolled back")                          \
    X (OLD_BRANCH_PRESUMED, "an old branch of an open session is presumed rolled back, without an Abort record")     \
    X (UNKNOWN_SESSION_PRESUMED, "a branch of a session that the log never opened is rolled back")                   \
    X (ONE_BRANCH_PRESUMED, "a closed session answers for one-branch transactions")                                  \
    X (FOREIGN_CLUSTER_TOUCHED, "branches of another cluster are taken for ours")                                    \
    X (OPEN_BRANCH_UNASKED, "a branch that has not voted is left to its time-out")                                   \
    X (SCAN_ONCE, "an agent looks for prepared branches only when it takes its database")                            \
    X (NEVER_ASKS, "an agent does not ask about branches in doubt")                                                  \
    X (STALE_LEADER_OBEYED, "an agent obeys the leader of an older epoch")                                           \
    X (LOG_LOSS_IGNORED, "a database accepts a log that lacks its cursor")                                           \
    X (SLOT_ALONE_PROVES, "a log has a cursor if it has the cursor's slot, under whichever epoch")                   \
    X (SESSION_IS_SLOT, "a session's number is its slot, which a restored log gives out again")                      \
    X (PRESUMED_UNACCEPTED, "a new leader presumes before every database has accepted its log")                      \
    X (RESTARTED_VOUCH, "replicas that have restarted vouch for the log")                                            \
    X (ANY_COPY_SERVES, "the second writable copy of a database is served without consent")                          \
    X (HEARTBEATS_PROVE_COPY, "old heartbeats prove that two agents hold their locks at once")                       \
    X (MIXED_IS_HEALTHY, "a mixed outcome is not listed as damage")                                                  \
    X (OLD_LOG_IS_HEALTHY, "an accepted older log is not listed as damage")                                          \
    X (LOSS_IS_ROLLED_BACK, "what a restored log lacks is presumed to be rolled back, once an operator accepted it") \
    X (OTHER_INCARNATION_ACCEPTED, "a first statement addressed to another incarnation begins a branch")             \
    X (REPEATED_RUNS_AGAIN, "a repeated statement is run again")                                                     \
    X (FAILED_STATEMENT_FORGIVEN, "a branch stays good after a failed statement")                                    \
    X (COUNT_IGNORED, "a branch votes yes although it has run other statements than the commit names")               \
    X (ABSENT_IS_FINAL_NO, "a branch that is not known here is a final no")                                          \
    X (VOTE_BEFORE_PREPARED, "the vote is sent when PREPARE is sent")                                                \
    X (READ_ONLY_ENDS_EARLY, "a read-only branch ends with its vote")                                                \
    X (LOST_PREPARE_IS_FINAL_NO, "a connection lost during PREPARE is a final no, without a look")                   \
    X (LOST_PREPARE_IS_YES, "a connection lost during PREPARE is a yes")                                             \
    X (TIMER_ENDS_PREPARED, "a branch that voted yes is rolled back on a timer")                                     \
    X (LOST_COMMIT_IS_DONE, "a commit whose answer was lost counts as done")                                         \
    X (LOST_ROLLBACK_IS_DONE, "a rollback whose answer was lost counts as done")                                     \
    X (UNPROVED_IS_DONE, "a branch that is not listed counts as ended as decided, without a look at its marker")     \
    X (ALWAYS_FIRST, "a one-phase commit that is asked for again looks like the first time")                         \
    X (ONE_PHASE_UNKNOWN_IS_NO, "a one-phase commit is answered rolled back if the database has no markers")         \
    X (PHASE2_NOT_REPEATED, "phase 2 is not tried again when the RM was busy")                                       \
    X (WAIT_OVER_IS_ROLLED_BACK, "an application that has waited long enough is told rolled back")                   \
    X (SILENT_OWNER_IS_NO, "an enlisted branch whose owner is silent is a final no, without a look")                 \
    X (SILENT_OWNER_OVERRULED, "an enlisted branch whose owner is silent is rolled back though it is prepared")      \
    X (OWN_REFUSAL_HIDDEN, "an earlier reason hides that the application's own COMMIT was refused")                  \
    X (OWN_COMMIT_HIDDEN, "what an application committed by its own SQL is told as rolled back")                     \
    X (OWNER_OBEYS_A_TIMER, "the application rolls a prepared branch back because the leader is silent")             \
    X (OWNER_COMMITS_EARLY, "the application commits its enlisted branches when they are prepared")                  \
    X (OWNER_FAILURE_IS_YES, "an enlisted branch that the resource manager refused to prepare is told prepared")     \
    X (OWNER_ANY_ANSWER_ENDS, "the application is told committed whatever its connections have answered to the commit") \
    X (OWNER_WRITER_PRESUMED, "a missing record proves the rollback of a sole writer that has readers")                 \
    X (ONE_PHASE_TRUSTED, "an agent allows a commit in one phase that a crash can undo")                             \
    X (OWNER_TRUSTS_ONE_PHASE, "a library commits in one phase although a crash can undo that")                      \
    X (OWNER_KEEPS_TEAR, "a library tells a tear only to its caller")                                                \
    X (OWNER_READER_DECIDES, "a reader's lost connection rolls back a commit in one phase")                             \
    X (OWNER_GUESS_TRUSTED, "the probable writer commits in one phase although another branch is prepared")             \
    X (OWNER_VANISHED_IS_NO, "a commit in one phase is rolled back if its application vanishes")                        \
    X (STALLED_NOT_ENDED, "an agent leaves the enlisted branches of a closed session open")                          \
    X (STALLED_IN_ONE_PHASE, "a library waits without a limit for its caller's commit in one phase")                 \
    X (OWNER_VOTE_ALWAYS_COUNTS, "a library's vote counts whatever its epoch, its lock and the database's standing are") \
    X (SHARED_ONE_PHASE, "a transaction of several branches commits its first in one phase")                         \
    X (COMMIT_GIVEN_UP, "a commit that was not answered is given up after a while and rolled back")                  \
    X (PROMISE_NOT_FORCED, "a promise is sent before it is durable")                                                 \
    X (ACCEPT_BELOW_PROMISE, "a value is accepted below the promise")                                                \
    X (LEADER_COUNTS_EARLY, "acceptances are counted before they are durable")                                       \
    X (LOWEST_BALLOT_WINS, "a gap is filled with the value of the lowest ballot")                                    \
    X (FOUND_IGNORED, "values that only others accepted are not proposed again")                                     \
    X (LEARNER_IGNORES_BALLOT, "a commit index is taken for values that were accepted under another ballot")         \
    X (LEASE_RESTART_SKIPPED, "a replica that was restarted promises at once")                                       \
    X (LEASE_NOT_KEPT, "a replica promises although it granted somebody a lease")                                    \
    X (LEASE_WITHOUT_MARGIN, "the leader counts on its lease for longer than it was granted")                        \
    X (LEASE_PRESUMED, "a leader answers without a lease")                                                           \
    X (CONFIRMED_BEFORE_ASKED, "an answer without a lease rests on a majority that was asked before the question came") \
    X (STAMPS_NOT_MERGED, "stamps do not heed what other processes have sent")                                       \
    X (JOINS_WITHOUT_DISK, "a replica asks to join before its disk's number is durable")                             \
    X (JOINER_NOT_CAUGHT_UP, "a replica becomes a member before it was heard of")                                    \
    X (MEMBERS_NOT_AWAITED, "values are proposed behind a membership that is not chosen yet")                        \
    X (FOUND_MEMBERS_NOT_ASKED, "a candidate passes over the memberships that it finds in phase 1")                  \
    X (VOID_MEMBERS_GOVERN, "a membership that is void governs")                                                     \
    X (CHECKPOINT_SLOT_HIDDEN, "a promise does not say up to where a checkpoint took the values' place")               \
    X (CHECKPOINT_LOWERS_PROMISE, "installing a checkpoint forgets the promise")                                       \
    X (BOUND_BEFORE_NAMED, "a majority is enough for the first value, which names the group")                        \
    X (CHECKPOINT_WITHOUT_BARRIER, "a checkpoint does not say which barrier was applied last")                         \
    X (ROLL_CALL_SKIPPED, "a replica votes at once after its start")                                                 \
    X (ROLL_CALL_OF_MAJORITY, "a roll call ends when a majority has answered")                                       \
    X (ROLL_CALL_COPIES_NOTHING, "a roll call takes over no value that is only accepted")                            \
    X (AMNESIA_VOTES, "a member whose disk is a new one votes")                                                      \
    X (OLD_ORIGIN_VALID, "a value of an earlier leadership behind a barrier is valid")                               \
    X (SERVES_BEFORE_BARRIER, "a new leader serves before its barrier is applied")                                   \
    X (LAST_ATTEMPT_IGNORED, "an elected terminator pre-commits if any member is pre-committed, under whatever number") \
    X (ONE_ACK_DECIDES, "one member's pre-commit decides a three-phase commit")                                      \
    X (LOWER_NUMBER_GRANTED, "a member grants a terminator's number below one that it granted")                      \
    X (GRANT_NOT_FORCED, "a member tells its state to a terminator before its grant is durable")                     \
    X (ANY_NUMBER_ATTEMPTS, "a member pre-commits under a number that it did not grant last")                        \
    X (ROW_LAST, "a branch of a three-phase commit is prepared before its row is committed")                         \
    X (SECOND_VOTE, "an agent votes yes for a participant whose row it has not inserted")                            \
    X (OUTCOME_LAST, "a branch ends before its row has the participants' outcome")                                   \
    X (NO_REFUSAL_ROW, "a participant refuses without a row that makes a later vote fail")                           \
    X (DELETE_EARLY, "a participant's row is deleted with its branch, before the End record")                        \
    X (PRECOMMIT_ACKED_EARLY, "a pre-commit is acknowledged before it is durable")                                   \
    X (LOG_ALONE_ABORTS, "a leader that may not be the first aborts a three-phase commit by itself")                 \
    X (CLOSE_ENDS_3PC, "the session's end rolls three-phase commits back")                                           \
    X (LEARNED_IS_VOID, "a final state that the log learns behind the session's end is void")                        \
    X (PENDING_3PC_IS_ROLLBACK, "an inquiry about a three-phase commit of which nothing is on record is answered rolled back") \
    X (TIMERS_END, "a timer commits what is pre-committed, and rolls everything else back")                          \
    X (WINDOW_PASSED, "what lies beyond its session's window is settled and rolled back on record")                  \
    X (GUARD_UNCHECKED, "a Commit is applied although its lock was released")                                        \
    X (GUARDED_ONE_PHASE, "a guarded transaction with one branch commits in one phase")                              \
    X (GUARDED_READS_UNLOGGED, "a guarded transaction that only reads commits without a record")                     \
    X (GUARDED_ANY_MODE, "guards are taken in mode 3pc")                                                             \
    X (GUARDED_LAST_DECIDES, "a last resource decides a guarded transaction")                                        \
    X (GUARDED_NOTHING_IS_DONE, "a guarded transaction without branches counts as committed whatever the leader says") \
    X (LOCK_PASSES_BEFORE_END, "a lock passes on while a transaction that it has guarded is in phase 2")             \
    X (LOCK_WAITS_FOR_CLOSE, "a lapsed session keeps its locks while its SessionClose waits")                        \
    X (LOCK_RENEWED_WHILE_CLOSING, "a lease is renewed although the session's end has been proposed")                \
    X (LOCK_LEASE_FROM_ANSWER, "a library counts the lease of its locks from the answer")                            \
    X (LOCK_LEASE_WITHOUT_MARGIN, "a library's lease is not shortened by the drift of clocks")                       \
    X (LOCK_HELD_UNTIL_TOLD, "a library says \"held\" until it hears otherwise")                                     \
    X (LOCK_OVERTAKEN_STAYS, "a request for a lock counts although its unlock came first")                           \
    X (CACHE_LEASE_FROM_ANSWER, "a library counts the lease of its cache from the answer")                           \
    X (CACHE_OUTLIVES_LEASE, "a cache is used beyond its lease")                                                     \
    X (CACHE_OUTLIVES_EPOCH, "the first word of a new leader does not empty the cache")                              \
    X (CACHE_FILLED_BY_OLD_LEADER, "what an older leader still says is kept")                                        \
    X (CACHE_KEEPS_CHANGING, "an entry may be kept between its invalidation and its change")                           \
    X (CACHE_KEEPS_OVERTAKEN, "an answer is kept although a later invalidation has come")                            \
    X (CACHE_ACK_UNNUMBERED, "any acknowledgement counts for all invalidations")                                     \
    X (CACHE_UNKNOWN_TO_NEW_LEADER, "a new leader does not wait for the caches of an earlier one")                   \
    X (CACHE_RENEWED_UNTOLD, "a renewal does not repeat the open invalidations")                                     \
    X (CACHE_RENEWAL_DELAYS, "a change waits for a lease that was renewed without an acknowledgement")               \
    X (NAMES_REQUEST_TWICE, "a repeated request is applied again")                                                   \
    X (NAMES_WATCH_ONE_LEVEL, "a change wakes only the watches of its whole name")                                   \
    X (HISTORY_OLD_READ, "history: a read returns the entries as they were before the last change that was told")      \
    X (HISTORY_TORN_LIST, "history: one entry of an answer is from another moment than the others")                   \
    X (HISTORY_CONFLICT_IS_OK, "history: a put whose comparison has failed is told done")                            \
    X (ANY_LOCK_COUNTS, "a vote or an acknowledgement counts whichever lock of an agent it names")                   \
    X (EVERY_HOLDER_SERVES, "the leader lets every agent serve that holds a lock of the database")                   \
    X (NEVER_IS_DONE, "a branch whose marker is missing at its commit counts as committed")                          \
    X (LOST_ONE_PHASE_IS_DONE, "a one-phase commit whose answer was lost counts as done")                            \
    X (NEVER_BELIEVED_AT_ONCE, "a library believes 'never' without asking whether the marker can have been swept")   \
    X (ONE_PHASE_SWEPT_EARLY, "the marker of a one-phase commit is swept before the session's mark has passed it")   \
    X (NEVER_COUNTS_AFTER_END, "a marker that is missing after End is recorded as a heuristic rollback")             \
    X (SWEPT_BEFORE_END, "markers are swept as soon as Commit is applied")                                           \
    X (SWEEP_FOR_ANY_CURSOR, "a sweep uses a list that was made for another cursor")                                 \
    X (DUE_TWICE, "a commit is swept again when its outcome leaves the table")                                       \
    X (UNSWEPT_FORGOTTEN, "the history forgets commits that their database has not swept")                           \
    X (GAP_NOT_SET, "a cursor gets no gap although commits after it are forgotten")                                  \
    X (PRESUMED_BEHIND_GAP, "a branch is presumed to be rolled back although its commit may be forgotten")           \
    X (STRAY_MARKER_IGNORED, "a marker of a commit by hand is not recorded as a heuristic")                          \
    X (TIMEOUT_ASKS_NO_ABORT, "a library does not ask for an Abort when an enlisted transaction times out")          \
    X (UNEXPLAINED_ACCEPTED, "a database accepts a log that cannot explain one of its markers")                      \
    X (MARKER_COMMITS_THE_REST, "a marker without an outcome commits the other prepared branches")                   \
    X (UNSURE_IS_LOST, "after accept-log, a missing marker of an older session is called lost")                      \
    X (UNVOTED_IS_ROLLED_BACK, "an agent rolls back a three-phase branch that it has found prepared")                \
    X (SNAPSHOT_LAST_NOT_PASSED, "a last resource commits before its transaction has passed")                             \
    X (SNAPSHOT_READY_AT_ONCE, "a reader takes its snapshots while commits still run")                                    \
    X (SNAPSHOT_ALWAYS_WHOLE, "a cut is whole although a commit has passed since SNAPSHOT_READY")                              \
    X (SNAPSHOT_SKIPS_ONE_WRITER, "a commit with only one writing branch does not pass")                                  \
    X (SNAPSHOT_ANY_EPOCH, "a leader accepts the reservations and numbers of another epoch")                              \
    X (SNAPSHOT_NO_LEASE, "a leader confirms a cut without its lease")                                                    \
    X (SNAPSHOT_RESUMED_NOT_RUNNING, "neither a new leader nor the agents wait for the commits that it resumes")          \
    X (SNAPSHOT_NO_LEFTOVERS_EPOCH, "an agent lists no leftovers for a new leader")                                       \
    X (SNAPSHOT_NO_LEFTOVERS_LOCK, "an agent lists no leftovers under a new lock")                                        \
    X (SNAPSHOT_NO_ERA_FORGET, "a leader forgets a running commit, and begins no new era")                                \
    X (SNAPSHOT_NO_ERA_OPERATOR, "an operator answers for a branch, and no new era begins")                               \
    X (SNAPSHOT_NO_ERA_AGENT, "another agent is chosen, and no new era begins")                                           \
    X (SNAPSHOT_ANY_BASIS, "a reservation counts in any era and under any lock")                                          \
    X (SNAPSHOT_ANY_ATTEMPT, "a library takes the leader's answer to an earlier attempt")                                 \
    X (SNAPSHOT_NO_LIMIT, "a pause lasts until its reader closes the cut")                                                \
    X (SNAPSHOT_NO_REST, "a pause can follow another one at once")                                                        \
    X (SNAPSHOT_PAUSES_AT_ONCE, "a pause begins while older commits keep its reader waiting")                             \
    X (SNAPSHOT_HELD_TIMES_OUT, "a commit that waits for a pause keeps its time-out")                                     \
    X (SNAPSHOT_TAKES_EARLY, "plugin: a snapshot is fixed when it is reserved")                                           \
    X (SNAPSHOT_TAKES_ANEW, "plugin: a reader's statement begins a new snapshot")                                         \
    X (FORGED_REQUEST_OBEYED, "an agent obeys any key in any session")                                               \
    X (FORGED_DIRECTORY_ANSWERED, "the leader gives the keys of a session to any client")                            \
    X (FORGED_AGE_ABORTS, "the age of a name whose marker cannot be read aborts its transaction")                    \
    X (FORGED_NAME_BLOCKS, "an agent repeats an end that fails, without a look at the marker")                       \
    X (FORGED_NAME_COUNTS, "shell: a prepared transaction without a marker counts as a branch")                      \
    X (FORGED_PROOF_PASSES, "plugin: a marker is inserted with any proof")                                           \
    X (CALL_TOKEN_IN_TICKET, "all deliveries of a ticket get the same token")                                        \
    X (CALL_COUNTS_RECEIPTS, "any receipt of the transaction answers any call")                                      \
    X (CALL_IGNORES_FAILURE, "the receipt of a failed callee is accepted")                                           \
    X (CALL_IGNORES_STATUS, "a call with a good receipt succeeds whatever its status")                               \
    X (CALL_DROPS_ITSELF, "a failed call counts as dropped")                                                         \
    X (EMPTY_COMMIT_UNANSWERED, "the leader leaves the answer to the agents, even if there is no branch")            \
    X (CALL_ONE_SIBLING, "a caller keeps only the first of its callees' branches in one database")                   \
    X (CALL_ALLOWS_TWINS, "two services can write in one database without the option")                                               \
    X (CALL_ROOT_FORGETS_TICKET, "a root commits without a receipt")                                                 \
    X (CALL_MIDDLE_FORGETS_TICKET, "a callee detaches without the receipt of its own callee")                        \
    X (CALL_COMMITS_UNLISTED, "a branch that the Commit does not list is committed with it")                         \
    X (CALL_HAS_LEADERS_TIMEOUT, "a callee's branch is rolled back after the leader's default time-out")             \
    X (CALL_HAS_AGENTS_TIMEOUT, "a callee's branch is rolled back after the agent's default time-out")               \
    X (CLOSED_SESSION_ANSWERED_EARLY, "a program without a session is told a rollback before its branches end")      \
    X (CALL_TRUSTS_RECEIPT, "a receipt counts as its branch's vote")                                                 \
    X (CALL_ANSWERS_EARLY, "a commit returns before the callees' branches have ended")                               \
    X (CALL_ONE_PHASE, "a root with one branch of its own commits that in one phase")                                \
    X (CALLEE_TIMER, "shell: a callee rolls its prepared branch back after a while")                                 \
    X (SYNC_SKIPPED, "shell: what was only written is reported durable")                                             \
    X (DURABLE_TOLD_EARLY, "shell: entries are reported durable when they are written")                              \
    X (LISTED_IS_DONE, "plugin: phase 2 that was refused although the branch is listed counts as done")              \
    X (ABSENT_IS_OK, "plugin: ending a branch that is not listed counts as done")                                    \
    X (LOST_IS_ROLLED_BACK, "plugin: a connection lost during PREPARE is reported as rolled back")                   \
    X (MARK_WITHOUT_LOCK, "plugin: a marker is inserted without a test of the agent's lock")                         \
    X (BUSY_IS_NEVER, "plugin: the marker of an open transaction counts as missing")                                 \
    X (NEVER_WITHOUT_REFUSAL, "plugin: 'never' is answered without a marker that refuses the branch")                \
    X (SWEEP_WRITES_NO_LOST, "plugin: the sweep passes over a marker that is missing")
/* clang-format on */

#define MUTANT_ENUM(name, text) MUTANT_##name,
enum { MUTANT_NONE, MUTANT_MAP (MUTANT_ENUM) MUTANT_COUNT };
#undef MUTANT_ENUM

extern int mutant; /* the one that is chosen */
#define MUTANT(name) (mutant == MUTANT_##name)

#undef INVARIANT
#define INVARIANT(condition)                                                                                 \
    ((condition) || mutant ? (void) 0 : assert_failed ("invariant", #condition, __FILE__, __LINE__))

#endif
