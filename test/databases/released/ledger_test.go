package released

import (
	"os/exec"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/databases/released/ledger"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const ledgerMain = `package main

import (
	"context"
	"log"
	"os"
	"strconv"

	"github.com/yekbar-go/yekbar/test/databases/released/ledger"
)

func main() {
	n, _ := strconv.ParseInt(os.Args[3], 10, 64)
	if err := ledger.Run(context.Background(), os.Args[1], os.Args[2], n); err != nil {
		log.Fatal(err)
	}
}
`

// A ledgerSite has a database, and a stream that takes its messages from another one. These
// messages have the header yekbar-origin.
type ledgerSite struct {
	*testing.T
	database, broker, subject string
	pool                      *pgxpool.Pool
	js                        jetstream.JetStream
}

func newLedgerSite(t *testing.T) *ledgerSite {
	s := &ledgerSite{T: t, database: drivers.MigratedPostgreSQL(t), subject: servers.UniqueName("orders")}
	s.pool = must.Get(pgxpool.New(t.Context(), s.database))
	t.Cleanup(s.pool.Close)
	must.Get(s.pool.Exec(t.Context(), "CREATE TABLE ledger (name text)"))

	conn := must.Get(nats.Connect(servers.NATS(t)))
	t.Cleanup(conn.Close)
	s.js = must.Get(jetstream.New(conn))
	all := s.subject + "_all"
	must.Get(s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: s.subject}))
	must.Get(s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: all, Sources: []*jetstream.StreamSource{{Name: s.subject}}}))
	must.Get(s.js.CreateConsumer(t.Context(), all, jetstream.ConsumerConfig{Durable: "ledger", FilterSubject: s.subject}))
	s.broker = servers.NATS(t) + "/" + all + "/ledger"
	return s
}

// send publishes an event for each order. An order is one letter.
func (s *ledgerSite) send(event, orders string) {
	for _, order := range orders {
		must.Get(s.js.PublishMsg(s.Context(), &nats.Msg{Subject: s.subject, Header: nats.Header{"order": {string(order)}}, Data: []byte(event)}))
	}
}

// pay has a released program handle the payments of these orders, or today's if program is "".
func (s *ledgerSite) pay(program, orders string) {
	s.Helper()
	s.send("paid", orders)
	if program == "" {
		must.Succeed(s, ledger.Run(s.Context(), s.database, s.broker, int64(len(orders))))
	} else if out, err := exec.CommandContext(s.Context(), program, s.database, s.broker, strconv.Itoa(len(orders))).CombinedOutput(); err != nil {
		s.Fatalf("%v: %s", err, out)
	}
}

func (s *ledgerSite) want(booked string) {
	s.Helper()
	var got string
	var held int
	must.Succeed(s, s.pool.QueryRow(s.Context(), "SELECT string_agg(name, '' ORDER BY name), (SELECT count(*) FROM yekbar.held_messages) FROM ledger").Scan(&got, &held))
	if got != booked || held != 0 {
		s.Errorf("%q is booked, and %d messages are held; want %q and none", got, held, booked)
	}
}

func TestClaimsAreSharedWithReleasedWorkers(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	released, s := checkOut(t).buildService("ledger", ledgerMain), newLedgerSite(t)

	s.pay(released, "ab")
	s.pay("", "bc")
	s.pay(released, "abcd") // a rollback
	s.pay("", "abcd")
	s.want("abcd")
}
