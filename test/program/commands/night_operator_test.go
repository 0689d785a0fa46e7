package commands

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// TestANightOnCall solves two problems with nothing but the program's output:
// first orders die, and later the database has to be restored. Whenever the
// program prints a command, the test runs it.
func TestANightOnCall(t *testing.T) {
	t.Parallel()
	o := onPostgreSQL.install(t)
	n := &night{installation: o, rewindable: rewindables[0].setUp(t, o)}
	o.call(0, "yekbar status", "help")
	o.call(0, "version", "migrate")
	o.exec("CREATE TABLE stock (sku text PRIMARY KEY, units integer NOT NULL)", "INSERT INTO stock VALUES ('A1', 100)")
	stop := n.work()
	n.order("1", `{"sku":"A1","units":1}`)
	n.order("2", `{"sku":"C9","units":1}`)
	n.order("3", `{"sku":"C9","units":1}`)
	n.order("4", `{"sku":"A1","units":"two"}`)
	n.order("5", `{"sku":"TEST","units":1}`)
	n.until("A1 99", 4)

	said := o.follow(0, "3 messages of inventory held as attempts", o.call(0, "dead          4", "status", "inventory"), "why did they die? ")
	o.follow(0, "no article", said, "show one: ")
	o.follow(0, "replay all of these", said, "list all: ")
	o.exec("INSERT INTO stock VALUES ('C9', 100)")
	o.call(0, "would change 2 messages", "dead", "replay", "inventory", "--all", "--error", `no article "C9"`, "--reason", "C9 was added", "--dry-run")
	o.call(0, "replay: 2 messages", "dead", "replay", "inventory", "--all", "--error", `no article "C9"`, "--reason", "C9 was added")

	file := filepath.Join(t.TempDir(), "order.json")
	said = o.call(0, "written to", "dead", "show", "inventory", "4", "--raw", file)
	if err := os.WriteFile(file, []byte(`{"sku":"A1","units":2,}`), 0o600); err != nil {
		t.Fatal(err)
	}
	o.follow(2, "Nothing was changed", said, "edit it, then  ")
	if err := os.WriteFile(file, []byte(`{"sku":"A1","units":2}`), 0o600); err != nil {
		t.Fatal(err)
	}
	o.follow(0, "workers handle the messages that are due within seconds", said, "edit it, then  ")
	n.until("A1 97, C9 98", 1)

	said = o.call(0, "discard: 1 message", "dead", "discard", "inventory", "--all", "--reason", "a test order")
	o.follow(0, "restore: 1 message", said, "undo: ")
	n.until("A1 97, C9 98", 1)
	stop()

	restore := n.backUp()
	stop = n.work()
	n.order("6", `{"sku":"A1","units":1}`)
	n.order("7", `{"sku":"TEST","units":1}`)
	n.until("A1 96, C9 98", 2)
	stop()
	restore()
	n.until("A1 97, C9 98", 1)
	err := n.serve(t.Context())
	if !errors.Is(err, yekbar.ErrBehindBroker) {
		t.Fatalf("over a restored database the worker ended with %v", err)
	}
	advice := strings.Replace(err.Error(), "--reason TEXT --broker URL", "--workers-stopped --broker '"+n.rewindable.url+"' --reason TEXT\n", 1)
	o.follow(0, "Start the workers", advice, "Stop all workers, and run: ")
	stop = n.work()
	n.until("A1 96, C9 98", 2)
	stop()
}

// A night has a consumer that takes orders from NATS.
type night struct {
	*installation
	rewindable
}

func (n *night) order(id, payload string) {
	n.t.Helper()
	if err := n.publisher.Publish(n.t.Context(), []*yekbar.Message{{Topic: n.topic, ID: id, Payload: []byte(payload)}}); err != nil {
		n.t.Fatal(err)
	}
}

// work starts a worker, and returns a function that stops it.
func (n *night) work() (stop func()) {
	ctx, cancel := context.WithCancel(n.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.serve(ctx) }()
	return func() {
		n.t.Helper()
		cancel()
		if err := <-ended; err != nil {
			n.t.Fatal(err)
		}
	}
}

func (n *night) serve(ctx context.Context) error {
	pool, err := pgxstore.Open(ctx, n.installation.url)
	if err != nil {
		return err
	}
	defer pool.Close()
	consumer, err := yekbar.NewConsumer("inventory", pgxstore.New(pool, pgxstore.Config{}), takeStock, yekbar.Config{})
	if err != nil {
		return err
	}
	source, err := n.open(ctx)
	if err != nil {
		return err
	}
	w, err := worker.New(source, consumer, worker.Config{MaxAttempts: 2, Backoff: yekbar.Backoff{Min: time.Millisecond}})
	if err != nil {
		return err
	}
	return w.Run(ctx)
}

func takeStock(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
	var order struct {
		SKU   string
		Units int
	}
	if err := json.Unmarshal(m.Payload, &order); err != nil {
		return yekbar.Permanent(err)
	}
	tag, err := tx.Exec(ctx, "UPDATE stock SET units = units - $2 WHERE sku = $1", order.SKU, order.Units)
	if err == nil && tag.RowsAffected() == 0 {
		err = fmt.Errorf("take stock: no article %q", order.SKU)
	}
	return err
}

// until waits until the stock and the number of dead messages are as given.
func (n *night) until(stock string, dead int64) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	for {
		var got string
		if err := n.db.QueryRowContext(ctx, "SELECT string_agg(sku || ' ' || units, ', ' ORDER BY sku) FROM stock").Scan(&got); err != nil {
			n.t.Fatal(err)
		}
		all, err := n.store.Consumers(ctx)
		switch {
		case err != nil:
			n.t.Fatalf("the stock is %s, and %+v; want %s, and %d dead messages: %v", got, all, stock, dead, err)
		case got == stock && len(all) == 1 && all[0].Dead == dead && all[0].Parked == 0:
			return
		}
	}
}

// backUp copies the database, and returns a function that replaces the database
// by the copy.
func (n *night) backUp() (restore func()) {
	u, err := url.Parse(n.installation.url)
	if err != nil {
		n.t.Fatal(err)
	}
	name, backup := pgx.Identifier{strings.Trim(u.Path, "/")}.Sanitize(), pgx.Identifier{servers.UniqueName("backup")}.Sanitize()
	u.Path = "/postgres"
	admin := func(texts ...string) {
		n.t.Helper()
		ctx := context.WithoutCancel(n.t.Context())
		c, err := pgx.Connect(ctx, u.String())
		if err != nil {
			n.t.Fatal(err)
		}
		for _, text := range texts {
			if _, err := c.Exec(ctx, text); err != nil {
				n.t.Errorf("%s: %v", text, err)
			}
		}
		if err := c.Close(ctx); err != nil {
			n.t.Error(err)
		}
	}
	n.db.SetMaxIdleConns(0) // a database can be copied only while nobody is connected
	admin("CREATE DATABASE " + backup + " TEMPLATE " + name)
	n.t.Cleanup(func() { admin("DROP DATABASE " + backup) })
	return func() { admin("DROP DATABASE "+name+" WITH (FORCE)", "CREATE DATABASE "+name+" TEMPLATE "+backup) }
}
