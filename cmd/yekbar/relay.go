package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/progress"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/parts/late"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

type relayCommand struct {
	databaseFlags
	To          string        `env:"YEKBAR_TO" placeholder:"URL" help:"The destination of messages whose topic matches no --route. Without it, these messages are dead at once."`
	Route       []string      `sep:"none" placeholder:"PATTERN=URL" help:"The destination of topics that match a pattern. In a pattern, * matches one part of a topic, and > at the end matches one or more. Between slashes, write + and #, as in MQTT. You can repeat the flag; the first match counts."`
	Name        string        `placeholder:"NAME" help:"This relay's name. No two running relays may have the same one. Default: a random name."`
	Batch       int           `placeholder:"N" help:"Publish at most N messages in one call. Default: 1000."`
	InFlight    int           `placeholder:"N" help:"Calls at the same time to each destination. Default: 4."`
	Lease       time.Duration `placeholder:"TIME" help:"If a relay is killed, another one takes over its messages after this time. Default: 30s."`
	PollMin     time.Duration `placeholder:"TIME" help:"Shortest pause before looking at an empty outbox again. Default: 10ms."`
	PollMax     time.Duration `placeholder:"TIME" help:"Longest pause before looking at an empty outbox again. Default: 1s, with quick reads in between: every 100ms, or 500ms when idle."`
	Listen      bool          `help:"PostgreSQL: let processes with pgxstore.Config.Announce wake this relay. Doesn't work through a pooler in transaction mode."`
	MaxAttempts int           `placeholder:"N" help:"A message is dead after this many failed attempts. Default: 20."`
	BackoffMin  time.Duration `placeholder:"TIME" help:"Pause after the first failed attempt. Default: 1s."`
	BackoffMax  time.Duration `placeholder:"TIME" help:"Longest pause between two attempts. Default: 5m."`
	GoOn        bool          `help:"If a message is dead, go on with later messages of its ordering key. Default: they wait until a person retries or discards it."`
	Keep        time.Duration `placeholder:"TIME" help:"Keep sent messages in the table for this long. Default: delete them."`
	Grace       time.Duration `placeholder:"TIME" help:"When the relay is stopped, finish the messages being sent within this time. Default: 20s."`
	NoMinutes   bool          `help:"Write no figures for yekbar status and the console. Default: write them every 15s."`
	Wait        bool          `help:"Start although the database or a broker is down, and connect when it answers. A malformed URL or a refused password still ends the program. Default: end with status 4."`
	Probes      string        `placeholder:"HOST:PORT" help:"Answer /livez, /readyz (it has reached the database and all brokers once) and /healthz (its present problems) at this address."`
	JSON        bool          `name:"json" help:"Log JSON objects, one per line, instead of text."`
}

// Help returns what --help prints below the summary.
func (relayCommand) Help() string {
	return `Publishes the messages that committed transactions have added to the outbox. It runs until it gets Ctrl-C or SIGTERM, and then finishes the messages that it is sending. You can run any number of relays: they share the ordering keys. Logs go to standard error, on a terminal with a line of progress.

Destinations: ` + brokers.DestinationForms() + `.

The message's topic becomes the subject, topic, stream, queue or routing key. In an HTTP URL, {topic} stands for it. The package of each broker describes the URL's options. Put secrets into files: ?password_file=, ?secret_file=.

JSON: log lines: time, level, msg, and further fields.

Examples:

    yekbar relay --to nats://127.0.0.1:4222
    yekbar relay --to 'kafka://k1:9092,k2:9092' \
        --route 'invoices.*=amqp://guest:guest@127.0.0.1:5672/?exchange=bills' \
        --route 'audit.>=https://audit.example/{topic}?format=cloudevents'

Exit status:

    0    stopped as asked; the database has recorded every sent message
    2    wrong flags, or the outbox has other destinations
    4    the database or a broker refused, or is down without --wait
    130  stopped as asked; the last messages may be sent a second time`
}

// Run publishes messages until it is stopped.
func (c *relayCommand) Run(p *program) (err error) {
	destinations, err := c.destinations()
	if err != nil {
		return &statusError{exitUsage, err}
	}
	c.LockWait = 0 // a relay keeps running, and retries by itself
	c.outlastsOutages = true
	d, err := c.parse()
	if err != nil {
		return &statusError{exitUsage, err}
	}
	shown := progress.New(p.stderr, terminal.Columns(p.stderr))
	defer shown.End()
	probes := &relayProbes{destinations: destinations}
	log := relayLogger(shown, c.JSON, func(err error) error { return destinations.clean(d.Clean(err)) })
	if c.Probes != "" {
		stop, listenErr := probes.serve(c.Probes, log)
		if listenErr != nil {
			return &statusError{exitUsage, listenErr}
		}
		defer func() { err = errors.Join(err, stop()) }()
	}
	check := func(ctx context.Context, s *session) error {
		if c.Wait {
			_ = late.AwaitDatabase(ctx, log, s.backend) // checkTables explains a refusal
		}
		return checkTables(ctx, s)
	}
	return c.connectTo(d, p, false, check, func(ctx context.Context, s *session) (err error) {
		// A second Ctrl-C ends the program at once.
		context.AfterFunc(ctx, func() { signal.Reset(os.Interrupt, syscall.SIGTERM) })
		defer destinations.close(ctx)
		if err := destinations.open(ctx, c.Wait, log); err != nil {
			return err
		}
		defer destinations.connectLater(ctx)()
		config := c.config(log)
		config.Routes = destinations.routes()
		for _, d := range destinations {
			shown.Say("yekbar relay: %s → %s", destinations.topics(d), d.broker)
		}
		backend, closeBackend, err := c.backend(ctx, s)
		if err != nil {
			return err
		}
		defer closeBackend()
		sent := &sentCounter{}
		config.Observer = sent
		relay, err := outbox.NewRelay(backend, destinations.fallback(), config)
		if err != nil {
			return &statusError{exitUsage, err}
		}
		probes.relay.Store(relay)
		stopShowing := sent.show(ctx, shown, terminal.Columns(p.stderr) > 0)
		err = relay.Run(ctx)
		stopShowing()
		shown.Say("yekbar relay: %s", sent)
		if errors.Is(err, outbox.ErrOtherDestination) {
			return &statusError{exitUsage, err}
		}
		return err
	})
}

// destinations checks the flags and returns the destinations. It doesn't connect.
func (c *relayCommand) destinations() (relayDestinations, error) {
	all, err := parseDestinations(c.To, c.Route)
	errs := []error{err}
	if d, err := c.parse(); c.Listen && err == nil && d.Dialect != sqlstore.PostgreSQL {
		errs = append(errs, errors.New("--listen requires PostgreSQL"))
	}
	config := c.config(nil)
	config.Routes = all.routes()
	return all, errors.Join(append(errs, config.Validate())...)
}

func (c *relayCommand) config(log *slog.Logger) outbox.RelayConfig {
	return outbox.RelayConfig{
		Batch: c.Batch, InFlight: c.InFlight, Lease: c.Lease, PollMin: c.PollMin, PollMax: c.PollMax, Listen: c.Listen,
		MaxAttempts: c.MaxAttempts, Backoff: yekbar.Backoff{Min: c.BackoffMin, Max: c.BackoffMax}, GoOn: c.GoOn,
		Keep: c.Keep, Grace: c.Grace, Name: c.Name, NoMinutes: c.NoMinutes, Logger: log,
	}
}

// backend returns the store with the outbox. On PostgreSQL it is a pgxstore,
// because --listen needs one. The relay writes no links. With Links it deletes the old
// ones of services that run no worker.
func (c *relayCommand) backend(ctx context.Context, s *session) (backend outbox.Backend, closeBackend func(), err error) {
	if s.database.Dialect != sqlstore.PostgreSQL {
		db, _, _ := s.backend.Database()
		return sqlstore.New(db, s.database.Dialect, sqlstore.Config{Prefix: c.Prefix, Links: true}), func() {}, nil
	}
	pool, err := s.database.Pool(ctx, database.Pooled)
	if err != nil {
		return nil, nil, err
	}
	return pgxstore.New(pool, pgxstore.Config{Schema: c.Schema, Links: true}), pool.Close, nil
}
