// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file keeps all savepoints of a Share in one stack, as the server does. A rollback undoes all that is above its
// target, and a release drops it. So each entry notes who has written above it, and has a name of ours.

import (
	"slices"
	"strconv"
	"sync/atomic"
)

// An entry is a savepoint on the server.
type entry struct {
	owner   *Handle   // nil if it is released, but must stay because of a later one
	name    string    // of the program; "" for a transaction
	command string    // SAVEPOINT with our name
	writers []*Handle // while it was the top
	origin  origin
	settingsMark
}

type stack struct {
	entries []*entry
	owners  []*Handle // that have entries, except global
	count   int       // of the names so far

	// global owns the savepoints that handles have left behind, and all writes that no handle can undo by itself.
	global Handle

	probe *probe // can be nil

	// The Guard reads these two without the turn.
	hasEntries, hasOwners atomic.Bool
}

func (k *stack) top() *entry { return k.entries[len(k.entries)-1] }

func (k *stack) newCommand() string {
	k.count++
	return "SAVEPOINT txcoord_" + strconv.Itoa(k.count)
}

func (k *stack) setOwner(e *entry, owner *Handle) {
	if former := e.owner; former != nil {
		if former.savepoints--; former.savepoints == 0 {
			k.owners = slices.DeleteFunc(k.owners, func(h *Handle) bool { return h == former })
		}
	}
	if e.owner = owner; owner != nil {
		if owner.savepoints++; owner.savepoints == 1 && owner != &k.global {
			k.owners = append(k.owners, owner)
		}
	}
	k.hasOwners.Store(len(k.owners) > 0)
}

func (k *stack) passToGlobal(h *Handle) {
	for at := len(k.entries) - 1; h.savepoints > 0; at-- {
		if e := k.entries[at]; e.owner == h {
			k.setOwner(e, &k.global)
		}
	}
}

// writerOf returns in whose name a handle writes.
func (k *stack) writerOf(h *Handle) *Handle {
	if h.savepoints == 0 {
		return &k.global
	}
	return h
}

func (k *stack) noteWrite(h *Handle) {
	if len(k.entries) == 0 {
		return
	}
	if top, writer := k.top(), k.writerOf(h); !slices.Contains(top.writers, writer) {
		top.writers = append(top.writers, writer)
	}
}

// above returns the entry, and all later ones.
func (k *stack) above(e *entry) []*entry {
	at := len(k.entries) - 1
	for k.entries[at] != e {
		at--
	}
	return k.entries[at:]
}

// find returns the latest savepoint of the handle with this name, or else one that a handle has left behind.
func (k *stack) find(h *Handle, name string) (found *entry) {
	for _, e := range slices.Backward(k.entries) {
		switch {
		case h.local != nil && e == h.local.entry:
			return nil
		case e.name != name:
		case e.owner == h:
			return e
		case e.owner == &k.global && found == nil && h.local == nil:
			if found = e; h.savepoints == 0 {
				return found
			}
		}
	}
	return found
}

// disown marks the savepoints that end with a release of the target, or a rollback to it.
func (k *stack) disown(h *Handle, target *entry, keepsTarget bool) {
	owner := target.owner
	for _, e := range k.above(target) {
		if (e.owner == h || e.owner == owner) && (e != target || !keepsTarget) {
			k.setOwner(e, nil)
		}
	}
}

// pop follows a release on the server. The writes then belong to the entry below.
func (k *stack) pop(first *entry) {
	popped := k.above(first)
	k.entries = k.entries[:len(k.entries)-len(popped)]
	for _, e := range popped {
		k.setOwner(e, nil)
		for _, writer := range e.writers {
			k.noteWrite(writer)
		}
	}
	clear(popped)
	k.hasEntries.Store(len(k.entries) > 0)
}

// authorsAbove tells whose writes a rollback to the target would undo. A savepoint that was left behind is meant to
// undo all finished work.
func (k *stack) authorsAbove(h *Handle, target *entry) (own, foreign bool) {
	for _, e := range k.above(target) {
		for _, writer := range e.writers {
			isOwn := writer == h || target.owner == &k.global && writer.local == nil
			own, foreign = own || isOwn, foreign || !isOwn
		}
	}
	return own, foreign
}

// add puts an entry on the stack, but not on the server.
func (h *Handle) add(name string) *entry {
	s, k := h.share, &h.share.stack
	if name != "" && !s.isPostgreSQL() { // MariaDB replaces an older one, and PostgreSQL only hides it.
		if older := k.find(h, name); older != nil {
			k.setOwner(older, nil)
		}
	}
	e := &entry{name: name, command: k.newCommand(), origin: originNow(), settingsMark: h.markSettings()}
	k.entries = append(k.entries, e)
	k.hasEntries.Store(true)
	k.setOwner(e, h)
	return e
}

// push sets a savepoint. Unless it is noted, txgate takes it for older than all calls.
func (h *Handle) push(name string, isNoted bool) (*entry, error) {
	s := h.share
	if _, err := s.closeProbe(); err != nil {
		return nil, err
	}
	e := h.add(name)
	err := s.exec(e.command)
	if err == nil && isNoted {
		err = s.loan.guard.checkSavepoints(e.command, false)
	}
	return e, err
}

func (h *Handle) setSavepoint(name string) error {
	if name == "" {
		return h.refuseName()
	}
	_, err := h.push(name, true)
	return err
}

func (h *Handle) refuseName() error {
	return h.share.refuse("the name of a savepoint cannot be read: use letters, digits and _ of ASCII")
}

func (h *Handle) lookUp(name string) (*entry, error) {
	if name == "" {
		return nil, h.refuseName()
	}
	if found := h.share.stack.find(h, name); found != nil {
		return found, nil
	}
	return nil, h.share.refuse("the savepoint %s does not exist on this connection", name)
}

func (h *Handle) releaseSavepoint(name string) error {
	target, err := h.lookUp(name)
	if err != nil {
		return err
	}
	return h.release(target)
}

func (h *Handle) release(target *entry) error {
	h.share.stack.disown(h, target, false)
	return h.share.releaseDisowned()
}

// releaseDisowned releases the entries that no live one follows. Each costs the server memory.
func (s *Share) releaseDisowned() error {
	k := &s.stack
	at := len(k.entries)
	for at > 0 && k.entries[at-1].owner == nil {
		at--
	}
	if at == len(k.entries) {
		return nil
	}
	if at == 0 {
		k.probe = nil // No rollback can undo those writes any more.
	}

	text := "RELEASE " + k.entries[at].command
	k.pop(k.entries[at])
	if err := s.loan.guard.checkSavepoints(text, false); err != nil {
		return err
	}
	return s.exec(text)
}

func (h *Handle) rollBackTo(name string) error {
	target, err := h.lookUp(name)
	if err != nil {
		return err
	}
	return h.undo(target, false)
}

// mayUndo returns false if the handle has nothing to undo, and the writes of others must stay.
func (h *Handle) mayUndo(target *entry) (bool, error) {
	s := h.share
	if _, err := s.closeProbe(); err != nil {
		return false, err
	}
	if err := s.loan.guard.undoHooks(target.origin); err != nil {
		return false, err
	}
	own, foreign := s.stack.authorsAbove(h, target)
	if foreign && (own || s.failure != nil) {
		return false, h.refuseUndo()
	}
	return !foreign, s.loan.guard.checkSavepoints("ROLLBACK TO "+target.command, true)
}

func (h *Handle) refuseUndo() error {
	return h.share.refuse("a rollback would also undo what other code has done on this pool since the Begin or the " +
		"savepoint: do that work inside of the transaction, or after its end")
}

// rewind follows a rollback on the server. It returns the savepoints of others, which that has dropped.
func (h *Handle) rewind(target *entry) (dropped []*entry) {
	s, k := h.share, &h.share.stack
	later := k.above(target)[1:]
	for _, e := range later {
		if e.owner != nil {
			dropped = append(dropped, e)
		}
	}
	k.entries, target.writers = k.entries[:len(k.entries)-len(later)], nil
	s.failure = nil
	s.rewindSettings(target)
	return dropped
}

// undo rolls back to the target, and also releases it if releases is true.
func (h *Handle) undo(target *entry, releases bool) error {
	s, k := h.share, &h.share.stack
	mayUndo, err := h.mayUndo(target)
	if err != nil {
		return err
	}
	h.restoreSettings(target)
	k.disown(h, target, !releases)
	if !mayUndo {
		return s.releaseDisowned()
	}

	if err = s.exec("ROLLBACK TO " + target.command); err != nil {
		return err
	}
	if s.loan.guard.direct.hasWritten.Load() { // on another goroutine, just now
		return h.refuseUndo()
	}
	dropped := h.rewind(target)
	err = s.releaseDisowned()
	for _, e := range dropped {
		e.command, e.writers, e.session = k.newCommand(), nil, s.settings.session
		k.entries = append(k.entries, e)
		k.hasEntries.Store(true)
		if err == nil {
			err = s.exec(e.command)
		}
	}
	return err
}

// rewriteSavepoints gives the savepoints in a text with several statements our names, and changes the stack as if all
// statements had succeeded.
func (h *Handle) rewriteSavepoints(m *meaning, batch []Statement) error {
	s, k := h.share, &h.share.stack
	isAlone := len(k.owners) == 0 || len(k.owners) == 1 && k.owners[0] == h
	if !isAlone || len(s.settings.original)+len(m.changes) > 0 || m.effect > reads && h.onlyReads() {
		return s.refuse("here a statement about a savepoint must be sent by itself, without other statements")
	}
	if _, err := s.closeProbe(); err != nil {
		return err
	}

	commands := slices.DeleteFunc(slices.Clone(m.commands), func(c command) bool { return !c.isAboutSavepoint() })
	names := make([]string, len(commands))
	for i, c := range commands {
		if m.effect > reads {
			k.noteWrite(h)
		}
		e, err := h.anticipate(c)
		if err != nil {
			return err
		}
		names[i] = e.command[len("SAVEPOINT "):]
	}
	if m.effect > reads {
		k.noteWrite(h)
	}

	for i, c := range slices.Backward(commands) {
		text := &batch[c.text].Text
		*text = (*text)[:c.from] + " " + names[i] + (*text)[c.to:]
	}
	return nil
}

func (h *Handle) anticipate(c command) (*entry, error) {
	s, k := h.share, &h.share.stack
	if c.verb == verbSavepoint && c.name != "" {
		e := h.add(c.name)
		return e, s.loan.guard.checkSavepoints(e.command, false)
	}
	target, err := h.lookUp(c.name)
	if err != nil {
		return nil, err
	}
	if c.verb == verbRelease {
		k.pop(target)
		return target, s.loan.guard.checkSavepoints("RELEASE "+target.command, false)
	}

	mayUndo, err := h.mayUndo(target)
	if err == nil && !mayUndo {
		err = h.refuseUndo()
	}
	if err != nil {
		return nil, err
	}
	for _, e := range k.above(target)[1:] {
		k.setOwner(e, nil)
	}
	h.rewind(target)
	return target, nil
}

// afterRewritten accepts a failure if it can only have kept new savepoints from being set. A rollback to such a one
// fails, because its name is unique.
func (h *Handle) afterRewritten(m *meaning, sendError error) error {
	if m.has(verbRelease, verbRollbackTo) {
		return h.share.doom(sendError)
	}
	return nil
}
