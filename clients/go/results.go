// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file keeps a handle from reading what the session remembers of another handle's statement.

import "slices"

// lastResults says whose statement each result of the session comes from.
type lastResults struct {
	statusBy   *Handle // of ROW_COUNT() and SHOW WARNINGS; nil after a statement of ours
	idBy       *Handle // of LAST_INSERT_ID() and lastval()
	variableBy map[string]*Handle
}

// handleResults says which results a handle can expect. A handle without one reads whatever a pool would give it.
type handleResults struct {
	hasStatus, hasID bool
	variables        []string
}

func (h *Handle) checkResults(m *meaning) error {
	s, last := h.share, &h.share.results
	isReplaced := func(name string) bool { return slices.Contains(h.variables, name) && last.variableBy[name] != h }
	if m.readsStatus && h.hasStatus && last.statusBy != h || m.readsID && h.hasID && last.idBy != h ||
		slices.ContainsFunc(m.readsVariables, isReplaced) {
		return s.refuse("the statement reads a result that other code has replaced on the transaction's only " +
			"connection: use RETURNING or sql.Result, or run both statements in a transaction of their own")
	}
	return nil
}

func (h *Handle) noteResults(m *meaning) {
	last := &h.share.results
	h.hasStatus = true
	if m.setsID || m.effect >= acts && !m.changesRows && !m.locksRows {
		h.hasID, last.idBy = true, h
	}

	for _, name := range m.setsVariables {
		if last.variableBy == nil {
			last.variableBy = map[string]*Handle{}
		}
		if last.variableBy[name] = h; !slices.Contains(h.variables, name) {
			h.variables = append(h.variables, name)
		}
	}
}
