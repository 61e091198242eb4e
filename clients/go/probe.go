// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file finds out whether a query has written, as it can through a function or a view.

import "fmt"

// A probe has the server's counters from before some queries of one writer.
type probe struct {
	writer *Handle
	before string // "" if the server does not count
}

const (
	countersOfPostgreSQL = "SELECT sum(pg_catalog.pg_stat_get_xact_tuples_inserted(oid) + " +
		"pg_catalog.pg_stat_get_xact_tuples_updated(oid) + pg_catalog.pg_stat_get_xact_tuples_deleted(oid))::text " +
		"FROM pg_catalog.pg_class WHERE relkind = 'r' HAVING pg_catalog.current_setting('track_counts')::bool"

	// Handler_write would also count the temporary tables of a query.
	countersOfMariaDB = "SHOW SESSION STATUS WHERE Variable_name IN ('Com_insert', 'Com_insert_select', " +
		"'Com_update', 'Com_update_multi', 'Com_delete', 'Com_delete_multi', 'Com_replace', 'Com_replace_select', " +
		"'Com_load')"
)

func (s *Share) readCounters() (string, error) {
	query := countersOfMariaDB
	if s.isPostgreSQL() {
		query = countersOfPostgreSQL
	}
	found, err := s.query(query)
	if len(found) == 0 {
		return "", s.doom(err)
	}
	return fmt.Sprint(found), nil
}

// watchWrites precedes a statement. It asks the server only if the answer matters: to a read-only transaction, or to
// another handle that may roll back.
func (h *Handle) watchWrites(m *meaning) (err error) {
	s, k := h.share, &h.share.stack
	writer := k.writerOf(h)
	isWatched := len(k.owners) > 1 || len(k.owners) == 1 && k.owners[0] != h
	mustCheck := m.effect > reads && h.onlyReads()
	mustAsk := mustCheck || isWatched && m.effect <= calls && !m.readsStatus
	if k.probe != nil && (k.probe.writer != writer || m.effect >= acts && !mustCheck) {
		if _, err = s.closeProbe(); err != nil {
			return err
		}
	}

	if mustAsk && k.probe == nil {
		k.probe = &probe{writer: writer}
		k.probe.before, err = s.readCounters()
	}
	if m.effect >= acts || m.effect == calls && k.probe == nil {
		k.noteWrite(h)
	}
	return err
}

// closeProbe must precede each savepoint and rollback, and each statement of another writer. It is put off until then,
// so that the rows of the query can stream, and further queries need no probe of their own.
func (s *Share) closeProbe() (hasWritten bool, err error) {
	p := s.stack.probe
	if p == nil {
		return false, nil
	}
	s.stack.probe = nil
	after := ""
	if s.failure == nil {
		after, err = s.readCounters()
	}

	if hasWritten = after == "" || after != p.before; hasWritten {
		s.stack.noteWrite(p.writer)
	}
	return hasWritten, err
}

// checkReadOnly follows a statement, and stands in for the server, which knows no read-only savepoints.
func (h *Handle) checkReadOnly(m *meaning) error {
	s := h.share
	if m.effect == reads || !h.onlyReads() {
		return nil
	}
	if err := s.freeConnection(s.halted); err != nil || s.failure != nil || s.haltedBy() != nil {
		return err
	}

	p := s.stack.probe
	hasWritten, err := s.closeProbe()
	if err == nil && hasWritten {
		return s.refuse("a read-only transaction has changed rows")
	}
	s.stack.probe = p // Its counters are still right.
	return err
}
