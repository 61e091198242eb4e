// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"
)

// net/http goes on with a handshake after its request has ended. At a frozen gateway, only this limit ends it.
const handshakeTimeout = 10 * time.Second

// A linkError says why the key must not be sent to a URL. No part of the request has left the program, and a
// repetition would fail in the same way.
type linkError struct{ error }

func (e linkError) Unwrap() error { return e.error }

// sharedHTTP has an *http.Client for each value of $TXCOORD_CA.
var sharedHTTP sync.Map

// httpFor returns the HTTP client that may take the key to this URL.
func (c Client) httpFor(target *url.URL) (*http.Client, error) {
	if target.Scheme == "http" && !isLoopback(target.Hostname()) && os.Getenv("TXCOORD_PLAIN_TEXT") != "1" {
		return nil, linkError{fmt.Errorf("txcoord: the key would cross the network to %q in plain text: "+
			"use https://, or set TXCOORD_PLAIN_TEXT=1", target.Host)}
	}

	client := c.HTTP
	if client == nil {
		var err error
		if client, err = sharedClient(os.Getenv("TXCOORD_CA")); err != nil {
			return nil, linkError{fmt.Errorf("txcoord: TXCOORD_CA: %w", err)}
		}
	}

	// txgate never redirects, and net/http would take the key along from https:// to http://.
	direct := *client
	direct.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &direct, nil
}

// apart returns a client for one request on a new connection, without the program's limits on time and connections.
func apart(client *http.Client) *http.Client {
	own := *client
	own.Timeout = 0
	if transport, ok := cmp.Or(own.Transport, http.DefaultTransport).(*http.Transport); ok {
		transport = transport.Clone()
		transport.DisableKeepAlives, transport.ResponseHeaderTimeout = true, 0
		transport.TLSHandshakeTimeout = handshakeTimeout
		own.Transport = transport
	}
	return &own
}

func isGatewayURL(address string) bool {
	parsed, err := url.Parse(address)
	return err == nil && parsed.Host != "" && (parsed.Scheme == "http" || parsed.Scheme == "https")
}

func isLoopback(host string) bool {
	address, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || (err == nil && address.IsLoopback())
}

// readPEM returns the text of a file without a byte order mark, and with LF for each CR.
func readPEM(path string) ([]byte, error) {
	const sizeMax = 4 << 20
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	text, err := io.ReadAll(io.LimitReader(file, sizeMax+1))
	switch {
	case err != nil:
		return nil, err
	case len(text) > sizeMax:
		return nil, fmt.Errorf("%q is larger than 4 MiB", path)
	case bytes.IndexByte(text, 0) >= 0:
		return nil, fmt.Errorf("%q has a zero byte (NUL), as a text in UTF-16 has: save it as UTF-8", path)
	}
	return bytes.ReplaceAll(bytes.TrimPrefix(text, []byte("\uFEFF")), []byte("\r"), []byte("\n")), nil
}

// sharedClient returns a client that trusts only the authorities in this file. "" means those of the system.
func sharedClient(authorities string) (*http.Client, error) {
	if client, ok := sharedHTTP.Load(authorities); ok {
		return client.(*http.Client), nil
	}

	// http.DefaultClient keeps only two idle connections, so concurrent transactions would reconnect all the time.
	transport := &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: 20 * time.Second,
		TLSHandshakeTimeout: handshakeTimeout}
	if authorities != "" {
		text, err := readPEM(authorities)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%q has no certificate in the format PEM", authorities)
		}
	}
	client, _ := sharedHTTP.LoadOrStore(authorities, &http.Client{Transport: transport})
	return client.(*http.Client), nil
}

// explainLink returns a linkError for a gateway whose certificate is refused, and any other error as it is.
func explainLink(err error) error {
	if _, isRefused := errors.AsType[*tls.CertificateVerificationError](err); isRefused {
		return linkError{fmt.Errorf("txcoord: %w (TXCOORD_CA must name the cluster's ca.pem, and the URL the "+
			"gateway's address in cluster.cfg)", err)}
	}
	return err
}
