// SPDX-License-Identifier: Apache-2.0

package txcoord

// txgate refuses a rollback to a savepoint that would keep the work of a call, and reads the program's SQL for that.

import (
	"fmt"
	"strconv"
	"strings"
)

const maxUnsentSize = 64 << 10 // bytes of SQL

// A savepointLog has the statements about savepoints that txgate has not seen. Tx.mu guards it.
type savepointLog struct {
	unsent []map[string]string
	size   int
	checks int // the requests so far
}

func (l *savepointLog) take() []map[string]string {
	unsent := append([]map[string]string{}, l.unsent...)
	l.unsent, l.size = nil, 0
	return unsent
}

// noteSavepoints adds a statement to the log. The log goes to txgate with the next call, or at once if mustAsk is true.
func (tx *Tx) noteSavepoints(rm, text string, mustAsk bool) error {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	log := &tx.savepoints
	log.unsent = append(log.unsent, map[string]string{"rm": rm, "sql": strings.ReplaceAll(text, "\x00", " ")})
	if log.size += len(text); !mustAsk && log.size < maxUnsentSize {
		return nil
	}
	log.checks++
	_, err := tx.put("/savepoints/"+strconv.Itoa(log.checks), map[string]any{"savepoints": log.take()})
	return err
}

// checkSavepoints notes a statement about savepoints, and refuses a rollback past a call. A savepoint from before the
// first call needs no note, because txgate takes an unknown one for older than all calls.
func (g *Guard) checkSavepoints(text string, rollsBack bool) error {
	tx := g.branch.tx
	if tx.lastCall.Load() == nil {
		return nil
	}
	if err := tx.noteSavepoints(g.branch.rm, text, rollsBack); err != nil {
		return g.stop(fmt.Errorf("%w: %w", ErrRefused, err))
	}
	return nil
}
