// SPDX-License-Identifier: Apache-2.0

// A Run in a called service whose context has lost the call.
package tests

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"txcoord"
)

func TestARunThatHasLostItsCallDoesNotCommitAlone(t *testing.T) {
	caller, service := newJoined(t, "pgx"), newJoined(t, "mysql")
	callWith := func(handle func()) (status int) {
		server := httptest.NewServer(service.Join(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			handle()
		})))
		defer server.Close()
		client := &http.Client{Transport: &txcoord.Transport{Services: []string{server.URL}}}
		caller.Atomic(background, func(ctx context.Context) error {
			request, _ := http.NewRequestWithContext(ctx, http.MethodPost, server.URL, nil)
			if response, err := client.Do(request); err == nil {
				status = response.StatusCode
				response.Body.Close()
			}
			return errProgram
		})
		return status
	}
	lost := func() {
		if err := service.Atomic(background, service.write); err == nil {
			t.Error("the Run has committed")
		}
	}
	onGoroutine := func(work func()) func() {
		return func() {
			var group sync.WaitGroup
			group.Go(work)
			group.Wait()
		}
	}

	for _, handle := range []func(){lost, onGoroutine(onGoroutine(lost))} {
		if callWith(handle) == http.StatusOK {
			t.Error("the call has succeeded")
		}
		service.leaves(0)
	}

	// A job that runs during a call is no part of it, and neither is a Run that wants to commit by itself.
	start, done := make(chan bool), make(chan error)
	go func() { <-start; done <- service.Atomic(background, service.write) }()
	status := callWith(func() {
		start <- true
		if job, own := <-done, service.Atomic(alone, service.write); job != nil || own != nil {
			t.Error(job, own)
		}
	})
	if service.leaves(2); status != http.StatusOK {
		t.Error(status)
	}
}
