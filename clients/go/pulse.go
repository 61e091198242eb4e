// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	keepAliveInterval = 3 * time.Second // txgate rolls back after 10 s without a request.
	keepAliveAge      = 2 * time.Second // A younger transaction can wait for the next request.
	maxKeptAlive      = 1000            // in one request
)

// A pulse keeps all transactions of the process at one gateway alive.
type pulse struct {
	mu        sync.Mutex        // guards the rest
	begun     map[*Tx]time.Time // the open transactions
	isRunning bool
}

func (p *pulse) add(tx *Tx) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isRunning {
		p.begun, p.isRunning = map[*Tx]time.Time{}, true
		time.AfterFunc(keepAliveInterval, p.beat)
	}
	p.begun[tx] = time.Now()
}

func (p *pulse) remove(tx *Tx) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.begun, tx)
}

func (p *pulse) beat() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isRunning = len(p.begun) > 0; !p.isRunning {
		return
	}
	time.AfterFunc(keepAliveInterval, p.beat)

	due := map[*http.Client][]*Tx{}
	for tx, begun := range p.begun {
		if time.Since(begun) > keepAliveAge && !tx.home.isLost() {
			due[tx.client.HTTP] = append(due[tx.client.HTTP], tx)
		}
	}
	for _, all := range due {
		for some := range slices.Chunk(all, maxKeptAlive) {
			go keepAlive(some) // A lost answer must not delay the next request.
		}
	}
}

// keepAlive ignores the answer. A transaction that txgate has ended learns the reason from its own next request.
func keepAlive(transactions []*Tx) {
	ids := make([]string, len(transactions))
	for i, tx := range transactions {
		ids[i] = tx.id
	}
	first := transactions[0]
	first.client.send(context.Background(), first.home, http.MethodPost, "/v1/keepalive",
		map[string]any{"transactions": ids}, new(answer))
}
