// SPDX-License-Identifier: Apache-2.0

// Locks and other state of the session on a shared connection.
package tests

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"txcoord"
)

// sessionLock returns statements that take and release a lock of the session.
func (j *joined) sessionLock() (lock string, unlocks []string) {
	if j.rm == "bank_my" {
		name := fmt.Sprintf("_LOCK('order %d'", j.order)
		return "DO GET" + name + ", 9)", []string{"DO RELEASE" + name + ")", "SELECT RELEASE_ALL_LOCKS()"}
	}
	name := fmt.Sprintf("lock(hashtext('order %d'))", j.order)
	return "SELECT pg_advisory_" + name, []string{"SELECT pg_advisory_un" + name, "SELECT pg_advisory_unlock_all()"}
}

func (j *joined) send(ctx context.Context, text string) error {
	_, err := j.db.ExecContext(ctx, text)
	return err
}

func TestAnUnlockAfterAWriteIsRefused(t *testing.T) {
	eachJoined(t, func(j *joined) {
		otherRM, other := "bank_my", j.my
		if j.rm == otherRM {
			otherRM, other = "bank_pg", j.pg
		}
		writeElsewhere := func(ctx context.Context) error {
			conn, err := txcoord.RouteOf(ctx).Tx.Conn(ctx, otherRM, other)
			j.must(err)
			return execute(conn, j.insert())
		}

		lock, unlocks := j.sessionLock()
		for _, unlock := range unlocks {
			for _, write := range []func(context.Context) error{j.write, writeElsewhere} {
				j.isRefused(j.Atomic(background, func(ctx context.Context) error {
					j.must(errors.Join(j.send(ctx, lock), write(ctx)))
					j.send(ctx, unlock)
					return nil
				}), "pg_advisory_xact_lock or a row lock")
				j.leaves(0)
			}
			j.writes(1, func(ctx context.Context) error {
				return errors.Join(j.send(ctx, lock), j.send(ctx, j.count()), j.send(ctx, unlock), j.write(ctx))
			})
		}
	})
}

func TestASessionWhoseCleanupWasTurnedDownIsClosed(t *testing.T) {
	eachJoined(t, func(j *joined) {
		lock, _ := j.sessionLock()
		whoAmI, states := "SELECT pg_backend_pid()", []string{"PREPARE p AS SELECT 1", "LISTEN news"}
		if j.rm == "bank_my" {
			whoAmI, states = "SELECT connection_id()", []string{"PREPARE p FROM 'SELECT 1'", "SET @x = 1"}
		}
		const harmless = "SELECT 1"
		for _, state := range append(states, lock, "CREATE TEMPORARY TABLE scratch (n int)", harmless) {
			before := j.number(j.real, whoAmI)
			j.isRefused(j.Atomic(background, func(ctx context.Context) error {
				j.must(j.send(ctx, state))
				return j.send(ctx, "COMMIT")
			}), "own COMMIT")
			if isKept := j.number(j.real, whoAmI) == before; isKept != (state == harmless) {
				j.Errorf("%s: is the session kept? %t", state, isKept)
			}
		}
	})
}

func TestAnUpsertOrAnAdvisoryLockDoesNotPassALockOfAnotherHandle(t *testing.T) {
	const rowLock, insert = "SELECT bal FROM acct WHERE id = 9 FOR UPDATE", " INTO acct (id, bal) VALUES (9, 1)"
	const advisory = "SELECT pg_advisory_xact_lock(-9)"
	for _, row := range [][3]string{
		{"pgx", rowLock, "INSERT" + insert + " ON CONFLICT (id) DO UPDATE SET bal = 1"},
		{"pgx", rowLock, "MERGE INTO acct USING (SELECT 9 AS n) s ON id = n WHEN MATCHED THEN UPDATE SET bal = 1"},
		{"pgx", advisory, advisory},
		{"mysql", rowLock, "INSERT" + insert + " ON DUPLICATE KEY UPDATE bal = 1"},
		{"mysql", rowLock, "REPLACE" + insert},
	} {
		j := newJoined(t, row[0])
		j.isRefused(j.Atomic(background, func(ctx context.Context) error {
			first, err := j.db.BeginTx(ctx, nil)
			j.must(errors.Join(err, execute(first, row[1]), execute(first, row[1])))
			second, err := j.db.BeginTx(ctx, nil)
			j.must(err)
			return errors.Join(execute(second, row[2]), second.Commit(), first.Commit(), errProgram)
		}), "does not stop this statement")
	}
}
