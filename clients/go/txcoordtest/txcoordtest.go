// SPDX-License-Identifier: Apache-2.0

// Package txcoordtest runs txcoord on an application's test databases.
//
// It starts the program txcoord-dev, with a coordinator, an agent and a txgate. Afterwards the databases have no table
// and no account of txcoord, also if the tests are killed. The application's rows stay.
//
// A release has the programs in a file such as txcoord-go-VERSION-linux-amd64.tar.gz, which unpacks into this package.
// Without it, the programs must be in PATH.
//
// Each database is given as NAME=URL, with an administrator's account, as txcoord-dev(1) describes. The tests must log
// in with the same account. A database can serve one test process at a time, so give each package its own, or run
// "go test -p 1".
package txcoordtest

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"txcoord"
)

// Main is the whole body of a TestMain. It runs the tests with the variables TXGATE and TXGATE_KEY, and ends the
// process. The status is not 0 if a test, the start or the cleanup has failed.
func Main(m *testing.M, databases ...string) {
	client, stop, err := start(databases)
	status := 0
	if err == nil {
		os.Setenv("TXGATE", client.URL)
		os.Setenv("TXGATE_KEY", client.Key)
		status = m.Run()
		err = stop()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		status = cmp.Or(status, 1)
	}
	os.Exit(status)
}

// Start runs txcoord until the end of one test, and returns its client. The test fails if the start or the cleanup
// does. Call it on the goroutine of the test.
func Start(t testing.TB, databases ...string) txcoord.Client {
	t.Helper()
	client, stop, err := start(databases)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
	return client
}

func start(databases []string) (client txcoord.Client, stop func() error, err error) {
	if len(databases) == 0 {
		return client, nil, errors.New("txcoordtest: name at least one database, as NAME=URL")
	}
	program, remove, err := findProgram()
	if err != nil {
		return client, nil, fmt.Errorf("txcoordtest: cannot unpack txcoord's programs: %w", err)
	}
	var messages bytes.Buffer
	command := exec.Command(program, append([]string{"--temporary"}, databases...)...)
	command.Stderr = &messages
	input, inputErr := command.StdinPipe() // The program runs until this pipe closes.
	output, outputErr := command.StdoutPipe()
	if err = cmp.Or(inputErr, outputErr); err == nil {
		err = command.Start()
	}
	if err != nil {
		remove()
		return client, nil, fmt.Errorf("txcoordtest: %w: unpack txcoord-go-VERSION-%s.tar.gz of a release, "+
			"or install txcoord and put its programs into PATH", err, platform)
	}

	stop = func() error {
		defer remove()
		input.Close()
		if err := command.Wait(); err != nil {
			return fmt.Errorf("txcoordtest: txcoord-dev has ended with %w:\n%s", err, &messages)
		}
		return nil
	}
	for lines := bufio.NewScanner(output); lines.Scan(); {
		switch name, value, _ := strings.Cut(lines.Text(), "="); name {
		case "TXGATE":
			client.URL = value
		case "TXGATE_KEY":
			client.Key = value
		case "TXCOORD": // This variable is the last one.
			return client, stop, nil
		}
	}
	return client, nil, cmp.Or(stop(), errors.New("txcoordtest: txcoord-dev has ended before its daemons ran"))
}
