// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file gives each handle its own view of the session's settings. Before a statement of a handle, each setting that
// differs from its view is set again. A branch whose program changes no setting pays nothing for that.

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A setting has two literals of SQL, which differ after SET LOCAL.
type setting struct{ now, lasting string }

// A view has the settings that may differ from their original values. It is copied before each change.
type view map[string]setting

func (v view) with(name string, value setting) view {
	changed := view{}
	maps.Copy(changed, v)
	changed[name] = value
	return changed
}

type settings struct {
	original view     // of all settings that the program has named
	session  view     // what the server has
	left     []legacy // in the order of time

	hasChanged bool // beyond the end of the branch
	holders    int  // the handles with such a change that were not released

	unknownBy     *Handle   // It has changed settings that its text does not name.
	unknownIsLeft time.Time // when that handle has left them to later ones; zero before
}

// A legacy is the view that the released handles have left.
type legacy struct {
	since time.Time
	view  view
}

type handleSettings struct {
	view, inherited view
	hasView         bool
	hasLasting      bool // It has made a change that outlasts the branch.
	hasLocalUnknown bool
}

// A settingsMark has what PostgreSQL restores at a rollback to a savepoint.
type settingsMark struct {
	session, view view
	legacies      int
}

func (t *settings) valueIn(v view, name string) setting { return cmp.Or(v[name], t.original[name]) }

func (t *settings) leftBefore(moment time.Time) view {
	for _, l := range slices.Backward(t.left) {
		if !l.since.After(moment) {
			return l.view
		}
	}
	return nil
}

func (h *Handle) takeOverSettings() {
	if !h.hasView {
		h.inherited = h.share.settings.leftBefore(h.lent)
		h.view, h.hasView = h.inherited, true
	}
}

func (h *Handle) noteLastingChange() {
	t := &h.share.settings
	if t.hasChanged = true; !h.hasLasting {
		h.hasLasting = true
		t.holders++
	}
}

// leaveSettings passes the handle's own changes to the handles that are lent from now on.
func (h *Handle) leaveSettings() {
	t, now := &h.share.settings, time.Now()
	left, hasChanged := t.leftBefore(now), false
	for name, value := range h.view {
		if value != t.valueIn(h.inherited, name) {
			left, hasChanged = left.with(name, value), true
		}
	}
	if hasChanged {
		t.left = append(t.left, legacy{now, left})
	}

	if h.hasLasting {
		h.hasLasting = false
		t.holders--
	}
	if t.unknownBy == h && !h.hasLocalUnknown {
		t.unknownIsLeft = now
	}
}

func (h *Handle) markSettings() settingsMark {
	t := &h.share.settings
	return settingsMark{t.session, h.view, len(t.left)}
}

// restoreSettings gives the handle the view that it had at the savepoint. MariaDB keeps its settings.
func (h *Handle) restoreSettings(target *entry) {
	s, t := h.share, &h.share.settings
	if !s.isPostgreSQL() {
		return
	}
	if h.view = target.view; target.owner == &s.stack.global {
		t.left = t.left[:min(len(t.left), target.legacies)]
		h.inherited = t.leftBefore(time.Now())
		h.view = h.inherited
	}
}

func (s *Share) rewindSettings(target *entry) {
	if s.isPostgreSQL() {
		s.settings.session = target.session
	}
}

// forgetSession follows a rollback to a savepoint that the stack does not have.
func (s *Share) forgetSession() {
	for name := range s.settings.original {
		s.settings.session = s.settings.session.with(name, setting{"unknown", "unknown"})
	}
}

// endLocalSettings follows the commit of the handle's transaction, which has begun with this entry.
func (h *Handle) endLocalSettings(first *entry) {
	t := &h.share.settings
	for name, value := range h.view {
		if before := t.valueIn(first.view, name); value.lasting == before.lasting && value != before {
			h.view = h.view.with(name, before)
		} else if value.lasting != before.lasting {
			h.view = h.view.with(name, setting{value.lasting, value.lasting})
		}
	}
}

// applySettings gives the session the view of the handle.
func (h *Handle) applySettings() error {
	s, t := h.share, &h.share.settings
	if t.unknownBy != nil && t.unknownBy != h && (t.unknownIsLeft.IsZero() || h.lent.Before(t.unknownIsLeft)) {
		return s.refuse("other code has changed settings of the transaction's only connection without naming them: " +
			"use SET with a name, or set_config with a literal or a string as the name")
	}
	if len(t.original) == 0 || s.failure != nil {
		return nil
	}
	return s.assign(h.view, false)
}

// leaveSettings gives the session the settings that its next user would find on a plain pool.
func (s *Share) leaveSettings() error {
	t := &s.settings
	if !t.hasChanged {
		return nil
	}
	left := t.leftBefore(time.Now())
	for name, original := range t.original { // An original value may be the branch's own, such as its application_name.
		if _, isLeft := left[name]; !isLeft && t.valueIn(t.session, name).lasting != original.lasting {
			s.isDiscarded.Store(true)
		}
	}
	return s.assign(left, true)
}

// assign sets the values that differ from the session's: the present ones, or those that outlast the branch.
func (s *Share) assign(wanted view, isLasting bool) error {
	t := &s.settings
	part := func(v view, name string) string {
		if isLasting {
			return t.valueIn(v, name).lasting
		}
		return t.valueIn(v, name).now
	}
	var names []string
	for name := range t.original {
		if part(wanted, name) != part(t.session, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)

	var assignments [][2]string
	if _, hasRole := t.original["role"]; hasRole && s.isPostgreSQL() { // A role may lack the right to set the others.
		assignments = append(assignments, [2]string{"role", part(nil, "role")})
		names = append(slices.DeleteFunc(names, func(name string) bool { return name == "role" }), "role")
	}
	for _, name := range names {
		value := setting{part(wanted, name), t.valueIn(t.session, name).lasting}
		if isLasting || !s.isPostgreSQL() {
			value.lasting = value.now
		}
		t.session = t.session.with(name, value)
		assignments = append(assignments, [2]string{name, value.now})
	}
	return s.sendAssignments(assignments, isLasting)
}

func (s *Share) sendAssignments(assignments [][2]string, isLasting bool) error {
	var parts []string
	for _, a := range assignments {
		switch name, value := a[0], a[1]; {
		case s.isPostgreSQL():
			parts = append(parts, fmt.Sprintf("pg_catalog.set_config(%s, %s, %t)", quote(name, "'"), value, !isLasting))
		case name != currentDatabase:
			parts = append(parts, fmt.Sprintf("@@SESSION.%s = %s", quote(name, "`"), value))
		default:
			if err := s.exec("USE " + value); err != nil {
				return err
			}
		}
	}

	if len(parts) == 0 {
		return nil
	}
	if s.isPostgreSQL() {
		return s.exec("SELECT " + strings.Join(parts, ", "))
	}
	return s.exec("SET " + strings.Join(parts, ", "))
}

func quote(text, mark string) string { return mark + strings.ReplaceAll(text, mark, mark+mark) + mark }

// MariaDB refuses a string for a number.
var quotedNumber = regexp.MustCompile(`^'(-?\d+(?:\.\d+)?)'$`)

// readSettings returns the present value of each setting as a literal.
func (s *Share) readSettings(changes []change) ([]string, error) {
	columns := make([]string, len(changes))
	for i, c := range changes {
		switch {
		case s.isPostgreSQL():
			columns[i] = "pg_catalog.quote_literal(coalesce(pg_catalog.current_setting(" + quote(c.name, "'") +
				", true), ''))"
		case c.name == currentDatabase:
			columns[i] = "CONCAT('`', REPLACE(DATABASE(), '`', '``'), '`')"
		default:
			columns[i] = "QUOTE(@@SESSION." + quote(c.name, "`") + ")"
		}
	}
	found, err := s.query("SELECT " + strings.Join(columns, ", "))
	if err != nil {
		return nil, err
	}

	values := found[0]
	for i := range values {
		if !s.isPostgreSQL() {
			values[i] = quotedNumber.ReplaceAllString(values[i], "$1")
		}
	}
	return values, nil
}

var plainName = regexp.MustCompile(`^[\w.$ ]+$`)

// beforeChanges reads the original values, and leaves only the changes with a name in m.
func (h *Handle) beforeChanges(m *meaning) error {
	if len(m.changes) == 0 {
		return nil
	}
	s, t := h.share, &h.share.settings
	var named, fresh, unknown []change
	for _, c := range m.changes {
		if !plainName.MatchString(c.name) {
			unknown = append(unknown, c)
		} else if named = append(named, c); t.original[c.name] == (setting{}) {
			fresh = append(fresh, c)
		}
	}

	if len(fresh) > 0 {
		values, err := s.readSettings(fresh)
		if err != nil && s.isPostgreSQL() {
			return s.doom(err)
		}
		if err != nil { // MariaDB does not know one of the names, and will refuse the whole statement.
			named = nil
		}
		for i, value := range values {
			t.original = t.original.with(fresh[i].name, setting{value, value})
		}
	}

	for _, c := range unknown {
		t.unknownBy, t.unknownIsLeft = h, time.Time{}
		h.hasLocalUnknown = h.hasLocalUnknown || c.isLocal && h.local != nil
		h.noteLastingChange()
		m.effect = max(m.effect, acts)
		for name := range t.original {
			named = append(named, change{name, c.isLocal})
		}
	}
	m.changes = named
	return nil
}

// afterChanges reads the new values into the view of the handle.
func (h *Handle) afterChanges(m *meaning) error {
	s, t := h.share, &h.share.settings
	if len(m.changes) == 0 {
		return nil
	}
	if err := s.freeConnection(s.halted); err != nil || s.failure != nil || s.haltedBy() != nil {
		return err
	}
	values, err := s.readSettings(m.changes)
	if err != nil {
		return s.doom(err)
	}

	for i, c := range m.changes {
		own, session := t.valueIn(h.view, c.name), t.valueIn(t.session, c.name)
		own.now, session.now = values[i], values[i]
		if !c.isLocal {
			if own.lasting != values[i] || session.lasting != values[i] {
				h.noteLastingChange()
			}
			own.lasting, session.lasting = values[i], values[i]
		}
		h.view, t.session = h.view.with(c.name, own), t.session.with(c.name, session)
	}
	return nil
}
