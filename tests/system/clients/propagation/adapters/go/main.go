// SPDX-License-Identifier: Apache-2.0

// This service runs the scripts of test_pairs.py with joining pools.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"txcoord"
)

var (
	client   = txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY")}
	services = &http.Client{Transport: &txcoord.Transport{Services: strings.Split(os.Getenv("SERVICES"), ",")}}
	pools    = map[string]*sql.DB{
		"bank_pg": open("bank_pg", "pgx", "postgres://app@127.0.0.1:"+os.Getenv("PG_PORT")+"/bank"),
		"bank_my": open("bank_my", "mysql", "app@tcp(127.0.0.1:"+os.Getenv("MY_PORT")+")/bank"),
	}
	kept = make(chan func() string, 100)
)

func open(rm, driver, address string) *sql.DB {
	db, err := sql.Open(driver, address)
	if err != nil {
		log.Fatal(err)
	}
	return txcoord.Joining(rm, db)
}

func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", " ") }

func call(ctx context.Context, words []string) string {
	request, err := http.NewRequestWithContext(ctx, words[0], words[1], nil)
	if err != nil {
		log.Fatal(err)
	}
	for _, header := range words[2:] {
		name, value, _ := strings.Cut(header, ":")
		request.Header.Set(name, value)
	}
	response, err := services.Do(request)
	if err != nil {
		return "call raised: " + oneLine(err)
	}
	response.Body.Close()
	return fmt.Sprint("call ", response.StatusCode)
}

func execute(ctx context.Context, rmAndText string) error {
	rm, text, _ := strings.Cut(rmAndText, " ")
	_, err := pools[rm].ExecContext(ctx, text)
	return err
}

// aside runs a step whose error nobody sees, and returns its line.
func aside(ctx context.Context, step string) string {
	verb, rest, _ := strings.Cut(step, " ")
	if verb == "call" {
		return call(ctx, strings.Split(rest, " "))
	}
	if err := execute(ctx, rest); err != nil {
		return "refused: " + oneLine(err)
	}
	return "done"
}

type script struct {
	lines  []string
	status int
	depth  int // of savepoints
}

func (s *script) savepoint(ctx context.Context, rm, verb string) {
	if err := execute(ctx, fmt.Sprintf("%s %sSAVEPOINT s%d", rm, verb, s.depth)); err != nil {
		s.lines = append(s.lines, "refused: "+oneLine(err))
	}
}

func (s *script) run(ctx context.Context, text string) error {
	for step := range strings.SplitSeq(text, "\n") {
		switch verb, rest, _ := strings.Cut(step, " "); verb {
		case "sql":
			if err := execute(ctx, rest); err != nil {
				return err
			}
		case "call":
			s.lines = append(s.lines, aside(ctx, step))
		case "savepoint":
			s.depth++
			s.savepoint(ctx, rest, "")
		case "rollback_to", "release":
			s.savepoint(ctx, rest, strings.ReplaceAll(verb, "_", " ")+" ")
			s.depth--
		case "thread":
			line := make(chan string)
			go func() { line <- aside(context.Background(), rest) }()
			s.lines = append(s.lines, <-line)
		case "later":
			kept <- func() string { return aside(context.WithoutCancel(ctx), rest) }
		case "status":
			s.status, _ = strconv.Atoi(rest)
		case "fail":
			return errors.New("planned failure")
		}
	}
	return nil
}

// A lastTry ends the context of a Run when its first try ends, so that no second one follows.
type lastTry struct{ cancel func() }

func (l lastTry) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/commit") || strings.HasSuffix(r.URL.Path, "/rollback") {
		l.cancel()
	}
	return http.DefaultTransport.RoundTrip(r)
}

func root(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	once := client
	once.HTTP = &http.Client{Transport: lastTry{cancel}}

	var s script
	err := once.Atomic(ctx, func(ctx context.Context) error { return s.run(ctx, r.FormValue("do")) })
	end := "committed"
	if err != nil {
		end = "rolled back: " + oneLine(err)
	}
	fmt.Fprint(w, strings.Join(append(s.lines, end), "\n"))
}

func join(w http.ResponseWriter, r *http.Request) {
	s := script{status: http.StatusOK}
	err := client.Atomic(r.Context(), func(ctx context.Context) error { return s.run(ctx, r.FormValue("do")) })
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.WriteHeader(s.status)
	fmt.Fprint(w, strings.Join(s.lines, "\n"))
}

func main() {
	http.HandleFunc("/root", root)
	http.Handle("/join", client.Join(http.HandlerFunc(join)))
	http.HandleFunc("/later", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, (<-kept)()) })
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
