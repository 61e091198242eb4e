// SPDX-License-Identifier: Apache-2.0

// The way "http": each statement is a request to txgate, and an agent runs it.
package main

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"io"
	"log"
	"net/http"
	"strconv"
)

type answer struct {
	URL      string     `json:"url"`
	Affected int64      `json:"affected"`
	Rows     [][]string `json:"rows"`
}

type httpTransaction struct {
	key, url   string
	statements int
}

func (t *httpTransaction) request(method, path string, body map[string]any) (result answer) {
	request := must(http.NewRequest(method, t.url+path, bytes.NewReader(must(json.Marshal(body)))))
	request.Header.Set("Authorization", "Bearer "+t.key)
	request.Header.Set("Content-Type", "application/json")
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()

	text := must(io.ReadAll(response.Body))
	if response.StatusCode > http.StatusCreated {
		log.Fatalf("%s: %s", response.Status, text)
	}
	check(json.Unmarshal(text, &result))
	return result
}

type httpBranch struct {
	*httpTransaction
	database int
}

func (b httpBranch) run(text string, params ...int) answer {
	b.statements++
	return b.request("PUT", "/statements/"+strconv.Itoa(b.statements),
		map[string]any{"rm": rms[b.database], "sql": text, "params": params})
}

func (b httpBranch) update(account, amount int) int64 {
	return b.run(updates[b.database], amount, account).Affected
}

func (b httpBranch) sumOfPrices(first, end int) (sum int) {
	for _, row := range b.run(selects[b.database], first, end).Rows {
		sum += must(strconv.Atoi(row[1]))
	}
	return sum
}

func (b httpBranch) undo(work func(branch)) {
	b.run("SAVEPOINT trial")
	work(b)
	b.run("ROLLBACK TO SAVEPOINT trial")
}

func (l *load) transactOverHTTP(ctx context.Context) {
	options := map[string]map[string]any{"serializable": {"isolation": "serializable"}, "snapshot": {"snapshot": rms}}
	t := &httpTransaction{key: l.client.Key, url: l.client.URL}
	t.url = t.request("POST", "/v1/transactions", options[l.kind]).URL
	l.work(ctx, func(database int) branch { return httpBranch{t, database} })
	t.request("POST", "/commit", map[string]any{"statements": t.statements})
}
