// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"database/sql"
	"fmt"
	"reflect"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"weak"
)

// A session has what the package keeps about one connection of a driver. Only the holder of the connection uses it.
type session struct {
	name     string // spares txgate a check of the privileges in each transaction
	pid      int    // as told to txgate
	rm, kind string
	kindAt   time.Time
	identity []string // the answer to identityQuery, or nil
}

var (
	sessions     sync.Map // has a *session for each weak pointer to a connection
	sessionCount atomic.Int64
)

// sessionOf returns the same session for as long as the driver keeps the connection. A pgxpool.Pool gets a new wrapper
// for database/sql each time, so the session belongs to the connection below it.
func sessionOf(conn *sql.Conn) *session {
	var s *session
	pid := 0
	conn.Raw(func(raw any) error {
		own, _ := belowWrappers(raw)
		identity := reflect.ValueOf(own)
		if wire := pgxWireOf(own); wire != nil {
			identity = reflect.ValueOf(wire)
		}
		if identity.Kind() == reflect.Pointer {
			s = sessionAt((*byte)(identity.UnsafePointer()))
		}
		pid = pidOf(own)
		return nil
	})

	if s == nil {
		s = newSession()
	}
	if s.pid != pid {
		s.pid, s.kind = pid, ""
	}
	return s
}

// sessionAt needs a weak pointer, because a later connection can get the same address.
func sessionAt(address *byte) *session {
	key := weak.Make(address)
	if known, ok := sessions.Load(key); ok {
		return known.(*session)
	}
	s := newSession()
	sessions.Store(key, s)
	runtime.AddCleanup(address, func(key weak.Pointer[byte]) { sessions.Delete(key) }, key)
	return s
}

func newSession() *session { return &session{name: fmt.Sprint(process, " ", sessionCount.Add(1))} }

func (s *session) hasKind(rm, kind string) bool {
	return s.rm == rm && s.kind == kind && time.Since(s.kindAt) < kindLifetime
}
