// SPDX-License-Identifier: Apache-2.0

// These tests are about the links over which the client sends its key.
package tests

import (
	"context"
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"txcoord"
)

// A keyCounter counts the requests that bring a key, and refuses them as txgate would.
type keyCounter struct{ atomic.Int32 }

func (k *keyCounter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != "" {
		k.Add(1)
	}
	w.WriteHeader(http.StatusUnauthorized)
	io.WriteString(w, `{"retry": "no", "detail": "the key has arrived"}`)
}

// leadingTo returns an HTTP client that reaches this server under every name.
func leadingTo(server *httptest.Server) *http.Client {
	transport := server.Client().Transport.(*http.Transport).Clone()
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", server.Listener.Addr().String())
	}
	return &http.Client{Transport: transport}
}

func expectBegin(t *testing.T, client txcoord.Client, words string) {
	t.Helper()
	client.Key = "secret"
	err := client.Run(background, onlyBegin)
	if err == nil || !strings.Contains(err.Error(), words) || strings.Contains(err.Error(), "deadline") {
		t.Fatalf("%s: expected %q at once, but got %v", client.URL, words, err)
	}
}

func TestPlainTextGoesOnlyToLoopbackUnlessItIsAskedFor(t *testing.T) {
	keys := new(keyCounter)
	server := httptest.NewServer(keys)
	defer server.Close()
	remote := []string{"gate.test", "192.0.2.1:7480", "127.0.0.1.test", "localhost.test", "127.0.0.1@gate.test"}
	for _, host := range remote {
		expectBegin(t, txcoord.Client{URL: "http://" + host, HTTP: leadingTo(server)}, "TXCOORD_PLAIN_TEXT=1")
	}
	if keys.Load() != 0 {
		t.Fatal("the key was sent")
	}
	for _, host := range []string{"localhost:7480", "127.8.0.1", "[::1]:7480"} {
		expectBegin(t, txcoord.Client{URL: "http://" + host, HTTP: leadingTo(server)}, "the key has arrived")
	}
	t.Setenv("TXCOORD_PLAIN_TEXT", "1")
	expectBegin(t, txcoord.Client{URL: "http://gate.test", HTTP: leadingTo(server)}, "the key has arrived")
}

func TestTheClientTrustsTheAuthorityThatTheEnvironmentNames(t *testing.T) {
	server := httptest.NewUnstartedServer(new(keyCounter))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	client, file := txcoord.Client{URL: server.URL}, filepath.Join(t.TempDir(), "ca.pem")
	expectBegin(t, client, "TXCOORD_CA must name")

	t.Setenv("TXCOORD_CA", file)
	expectBegin(t, client, "no such file")
	os.WriteFile(file, []byte("text"), 0o600)
	expectBegin(t, client, "has no certificate")
	os.WriteFile(file, []byte("t\x00e\x00"), 0o600)
	expectBegin(t, client, "UTF-16")
	os.Truncate(file, 5<<20)
	expectBegin(t, client, "larger than 4 MiB")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	os.WriteFile(file, []byte("\uFEFF"+strings.ReplaceAll(string(text), "\n", "\r")), 0o600)
	expectBegin(t, client, "the key has arrived")
}

func TestARedirectionDoesNotTakeTheKeyAlong(t *testing.T) {
	keys := new(keyCounter)
	plain := httptest.NewServer(keys)
	defer plain.Close()
	server := httptest.NewTLSServer(http.RedirectHandler(plain.URL, http.StatusTemporaryRedirect))
	defer server.Close()
	client := txcoord.Client{URL: server.URL, Key: "secret", HTTP: server.Client(), Timeout: 300 * time.Millisecond}
	if err := client.Run(background, onlyBegin); err == nil || keys.Load() != 0 {
		t.Fatalf("%d keys have arrived; the error is %v", keys.Load(), err)
	}
}
