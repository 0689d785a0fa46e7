package main

import (
	"encoding/json"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A site is the shop with its servers, its provider and its ledger.
type site struct {
	*script
	files   string  // the path of its files, without their endings
	release release // that of a healthy process

	postgres, nats *servers.Server
	db             *pgxpool.Pool
	store          *pgxstore.Store
	js             jetstream.JetStream

	provider        *provider
	providerAddress string
	stopProvider    func()

	balancer balancer
	started  int // counts the processes

	ledger   ledger
	sequence uint64 // of the last message that the ledger has from the stream
	earlier  int    // how many orders belong to earlier phases
	remark   string // the running phase's line for the report
}

// open starts the servers and the provider.
func (s *site) open() {
	s.check(os.WriteFile(s.files+".log", nil, 0o666))
	s.postgres = s.startServer(servers.KindPostgreSQL, servers.Options{
		Fsync: true, Settings: map[string]string{"shared_preload_libraries": "pg_stat_statements"},
	})
	var err error
	s.db, err = pgxstore.Open(s.ctx, s.postgres.URL())
	s.check(err)
	s.Cleanup(s.db.Close)
	s.store = pgxstore.New(s.db, pgxstore.Config{})
	s.exec(shopTable)

	s.nats = s.startServer(servers.KindNATS, servers.Options{})
	conn, err := nats.Connect(s.nats.URL(), nats.MaxReconnects(-1), nats.ReconnectWait(250*time.Millisecond))
	s.check(err)
	s.Cleanup(conn.Close)
	s.js, err = jetstream.New(conn, jetstream.WithDefaultTimeout(time.Minute))
	s.check(err)

	s.provider = &provider{ledger: &s.ledger, noKeys: s.release.NoKeys, callers: make(chan string)}
	s.providerAddress = s.freeAddress()
	s.startProvider()
}

func (s *site) startServer(kind servers.Kind, o servers.Options) *servers.Server {
	server, err := servers.Start(s.ctx, kind, o)
	s.check(err)
	s.Cleanup(func() {
		if err := server.Close(); err != nil {
			s.Error(err)
		}
	})
	return server
}

func (s *site) startProvider() {
	listener, err := net.Listen("tcp", s.providerAddress)
	s.check(err)
	server, ended := &http.Server{Handler: s.provider}, make(chan struct{})
	go func() {
		defer close(ended)
		_ = server.Serve(listener) // returns an error also after Close
	}()
	s.stopProvider = func() {
		_ = server.Close() // fails only if the listener is closed already
		<-ended
	}
	s.Cleanup(s.stopProvider)
}

func (s *site) exec(sql string) {
	_, err := s.db.Exec(s.ctx, sql)
	s.check(err)
}

// orders brings the ledger up to date, and returns the orders of the running phase. It needs
// both servers.
func (s *site) orders() []entry {
	s.readSteps()
	s.readStream()
	s.readDeadLetters()
	return s.ledger.after(s.earlier)
}

// readSteps deletes the rows that it reads. So each counts once, however late it commits.
func (s *site) readSteps() {
	var (
		number int
		done   step
		at     int64
		by     string
	)
	rows, err := s.db.Query(s.ctx, `DELETE FROM steps RETURNING number, step, at_us, process`)
	s.check(err)
	defer rows.Close()
	_, err = pgx.ForEachRow(rows, []any{&number, &done, &at, &by}, func() error {
		s.ledger.note(number, done, time.UnixMicro(at), by)
		return nil
	})
	s.check(err)
}

func (s *site) readStream() {
	stream, err := s.js.Stream(s.ctx, streamName)
	s.check(err)
	for ; s.sequence < stream.CachedInfo().State.LastSeq; s.sequence++ {
		m, err := stream.GetMsg(s.ctx, s.sequence+1)
		s.check(err)
		s.ledger.note(numberIn(m.Data), published, m.Time, "")
	}
}

func (s *site) readDeadLetters() {
	for _, name := range []string{consumerName, effectName} {
		for held, err := range s.store.Held(s.ctx, yekbar.HeldFilter{Consumer: name, State: yekbar.StateDead}) {
			s.check(err)
			s.ledger.note(numberIn(held.Message.Payload), dead, time.Now(), "")
		}
	}
}

// numberIn returns the number of the order in a payload, or 0, which the audit reports.
func numberIn(payload []byte) int {
	var o order
	if json.Unmarshal(payload, &o) != nil {
		return 0
	}
	return o.Number
}

// atRest reports whether the shop has no work left, not even a duplicate, and each process has
// lanes of the outbox. So a phase inherits nothing from the one before.
func (s *site) atRest() (rests bool) {
	s.checkProcesses()
	s.check(s.db.QueryRow(s.ctx, `
		SELECT count(DISTINCT owner) = $1 AND count(*) = count(*) FILTER (WHERE leased_until > now())
			AND NOT EXISTS (SELECT FROM yekbar.outbox_messages)
			AND NOT EXISTS (SELECT FROM yekbar.held_messages WHERE state = 'parked')
		FROM yekbar.outbox_lanes`, len(s.balancer.all())).Scan(&rests))
	if !rests {
		return false
	}
	consumer, err := s.js.Consumer(s.ctx, streamName, consumerName)
	s.check(err)
	return consumer.CachedInfo().NumPending == 0 && consumer.CachedInfo().NumAckPending == 0
}
