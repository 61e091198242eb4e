// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file frees the locks of a batch while a slow function still has its connections.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// A serverSession is a branch as another connection can find it.
type serverSession struct {
	rm         string
	db         *sql.DB
	id, server string // in MariaDB and MySQL
}

const identityQuery = "SELECT CONNECTION_ID(), CONCAT(@@hostname, ':', @@port)"

// noteSessions prepares for sever. It returns false if the batch must roll back.
func (s *sharedTx) noteSessions(ctx context.Context) bool {
	for rm, b := range s.carrier.branches {
		if b.isNoted {
			continue
		}
		if b.dialect != "postgresql" && b.session.identity == nil {
			row, err := runOwn(s.carrier.trace.untraced(ctx), b.conn, identityQuery, true)
			if b.session.identity = row; err != nil {
				s.isDoomed = true
				return false
			}
		}

		noted := serverSession{rm: rm, db: b.db}
		if b.dialect != "postgresql" {
			noted.id, noted.server = b.session.identity[0], b.session.identity[1]
		}
		b.isNoted = true
		batcher.Lock()
		s.sessions = append(s.sessions, noted)
		batcher.Unlock()
	}
	return true
}

// sever frees the locks of a broken batch. Its connections belong to the slow function, and no driver lets a second
// goroutine close one. So other connections end their sessions, or else the agents do so some seconds later.
func (s *sharedTx) sever() {
	batcher.Lock()
	sessions := slices.Clone(s.sessions)
	batcher.Unlock()

	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var failure error
	for _, session := range sessions {
		failure = errors.Join(failure, session.kill(ctx, s.carrier.id))
	}
	if failure != nil {
		go s.carrier.client.abandon(s.carrier.path())
	}
}

func (s serverSession) kill(ctx context.Context, id string) error {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()

	if s.id == "" { // The name of a branch's session ends as its id does.
		_, end, _ := strings.Cut(id, ".")
		_, err = conn.ExecContext(ctx, fmt.Sprintf("SELECT pg_catalog.pg_terminate_backend(pid) FROM "+
			"pg_catalog.pg_stat_activity WHERE application_name LIKE 'txc:%% %s' AND datname = "+
			"pg_catalog.current_database()", end))
		return err
	}
	own, err := runOwn(ctx, conn, identityQuery, true)
	if err == nil && own[1] != s.server {
		return errors.New("txcoord: the pool leads to several servers")
	}
	if err == nil {
		_, err = conn.ExecContext(ctx, "KILL CONNECTION "+s.id)
	}
	return err
}

// abandon rolls a transaction back without its connections.
func (c Client) abandon(path string) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	c.askAny(ctx, http.MethodDelete, path, nil)
}
