// The shipping service books a label in its caller's transaction.
//
// usage: TXGATE=http://127.0.0.1:7480 TXGATE_KEY=... DATABASE=... PORT=... shipping
package main

import (
	"database/sql"
	"log"
	"net/http"
	"os"

	_ "github.com/go-sql-driver/mysql"

	"txcoord"
)

func bookLabel(pool *sql.DB) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, err := pool.ExecContext(r.Context(), "INSERT INTO labels (order_id, kind) VALUES (?, ?)",
			r.FormValue("order"), r.FormValue("kind"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusCreated)
	}
}

func main() {
	pool, err := sql.Open("mysql", os.Getenv("DATABASE"))
	if err != nil {
		log.Fatal(err)
	}
	client := txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY")}
	http.Handle("/labels", client.Join(bookLabel(txcoord.Joining("shipping", pool))))
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
