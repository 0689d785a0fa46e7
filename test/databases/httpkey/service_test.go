package httpkey_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// A service takes orders over HTTP. JSON carries it to another process.
type service struct {
	Driver string // see package drivers
	DSN    string
	Kind   kind
	// StopAt says where the process stops and prints that word: "inserted" is before
	// COMMIT, "committed" after it and before the answer. "": nowhere.
	StopAt string
}

// A kind says which http.Handler a service has.
type kind string

const (
	overPGX kind = "httpkey over pgxstore"
	overSQL kind = "httpkey over sqlstore"
	// naive_test.go has the other kinds.
)

// stop waits until this process is killed, if the service stops at this place.
func (s service) stop(place string) {
	if s.StopAt == place {
		subprocess.Say("%s", place)
		select {}
	}
}

// Observe implements yekbar.Observer. The operation ends after COMMIT.
func (s service) Observe(ctx context.Context, _ yekbar.Operation) (context.Context, func(yekbar.OperationEnd)) {
	return ctx, func(end yekbar.OperationEnd) {
		if end.Err == nil {
			s.stop("committed")
		}
	}
}

// handler opens the database. The caller must call end.
func (s service) handler(ctx context.Context) (h http.Handler, end func(), err error) {
	c := httpkey.Config{Caller: buyerOf, Observer: s, Logger: slog.New(slog.DiscardHandler)}
	if s.Kind == overPGX {
		pool, err := pgxstore.Open(ctx, s.DSN)
		if err != nil {
			return nil, nil, err
		}
		h, err = httpkey.New("shop", pgxstore.New(pool, pgxstore.Config{}), func(w http.ResponseWriter, r *http.Request, tx pgx.Tx) error {
			return s.placeOrder(w, r, func(text string) error {
				_, err := tx.Exec(r.Context(), text)
				return err
			})
		}, c)
		return s.routes(h), pool.Close, err
	}
	d, ok := drivers.Find(s.Driver)
	if !ok {
		return nil, nil, fmt.Errorf("there is no driver %q", s.Driver)
	}
	db, err := sqlstore.Open(d.SQL, s.DSN)
	if err != nil {
		return nil, nil, err
	}
	if s.Kind == overSQL {
		h, err = httpkey.New("shop", sqlstore.New(db, d.Dialect, sqlstore.Config{}), s.placeSQLOrder, c)
	} else {
		h = &naiveHandler{service: s, db: db, secondLook: make(chan struct{})}
	}
	return s.routes(h), func() { _ = db.Close() }, err
}

func (s service) routes(h http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /orders", h)
	mux.Handle("PUT /orders", h)
	mux.Handle("POST /returns", h)
	return mux
}

func buyerOf(r *http.Request) string { return r.Header.Get("Buyer") }

func (s service) placeSQLOrder(w http.ResponseWriter, r *http.Request, tx *sql.Tx) error {
	return s.placeOrder(w, r, func(text string) error {
		_, err := tx.ExecContext(r.Context(), text)
		return err
	})
}

// placeOrder inserts an order. The order "sold out" is refused after that, and
// "slow" takes a moment.
func (s service) placeOrder(w http.ResponseWriter, r *http.Request, exec func(text string) error) error {
	item, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	if err := exec(fmt.Sprintf("INSERT INTO orders (buyer, item) VALUES ('%s', '%s')", buyerOf(r), item)); err != nil {
		return err
	}
	s.stop("inserted")
	switch string(item) {
	case "sold out":
		w.WriteHeader(http.StatusConflict)
		return nil
	case "slow":
		<-time.After(100 * time.Millisecond)
	}
	w.WriteHeader(http.StatusCreated)
	_, err = fmt.Fprintf(w, "%s %s for %s", r.Method, item, buyerOf(r))
	return err
}

const serverRole = "server"

// runServer serves until the process is killed, and prints its URL.
func runServer(ctx context.Context, s service, _ <-chan string) error {
	h, end, err := s.handler(ctx)
	if err != nil {
		return err
	}
	defer end()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	subprocess.Say("http://%s", listener.Addr())
	server := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}
	go func() {
		<-ctx.Done()
		_ = server.Close()
	}()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// newDatabase creates the tables, and returns a function that counts the orders of
// a buyer.
func newDatabase(t testing.TB, d drivers.Driver) (dsn string, orders func(buyer string) (int, error)) {
	t.Helper()
	dsn = d.DSN(t)
	if err := sqlstore.New(d.Open(t, dsn, true), d.Dialect, sqlstore.Config{}).Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	db := d.Open(t, dsn, false)
	for _, text := range []string{
		"CREATE TABLE orders (buyer VARCHAR(50) NOT NULL, item VARCHAR(50) NOT NULL)",
		"CREATE TABLE answers (request VARCHAR(200) PRIMARY KEY, body VARCHAR(200) NOT NULL, answer VARCHAR(200) NOT NULL)",
		"CREATE TABLE plain_answers (request VARCHAR(200) NOT NULL, body VARCHAR(200) NOT NULL, answer VARCHAR(200) NOT NULL)",
	} {
		if _, err := db.ExecContext(t.Context(), text); err != nil {
			t.Fatal(err)
		}
	}
	return dsn, func(buyer string) (n int, err error) {
		err = db.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM orders WHERE buyer = '"+buyer+"'").Scan(&n)
		return n, err
	}
}
