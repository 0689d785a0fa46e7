package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"time"

	"github.com/alecthomas/kong"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

type doctorCommand struct {
	databaseFlags
	jsonFlag
	checkedBrokerFlags
	Exact bool `help:"Read all held messages and the whole outbox. Otherwise counts stop at 100000, and a + says that there are more."`
}

// checkedBrokerFlags name a subscription that the doctor checks too.
type checkedBrokerFlags struct {
	Broker    string        `env:"YEKBAR_BROKER" placeholder:"URL" help:"Also check the subscription that the workers read: ${subscriptions}."`
	Consumer  string        `placeholder:"NAME" help:"With --broker: the consumer that reads the subscription. Default: the one that registered it."`
	Retention time.Duration `default:"720h" placeholder:"TIME" help:"With --broker: the consumer's Config.Retention. Default: the one that its workers have stored, or else ${default}."`

	retentionGiven bool
}

// AfterApply is called by kong. It tells --retention 720h from the default.
func (f *checkedBrokerFlags) AfterApply(parsed *kong.Context) error {
	f.retentionGiven = slices.ContainsFunc(parsed.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == "retention" })
	return nil
}

// Help returns what --help prints below the summary.
func (doctorCommand) Help() string {
	return `Each line of the result is ok, a warning or a problem; → says how to fix it. A check that can't be made here is listed as skipped. The command changes nothing. It checks

    the connection, and the rights of this user,
    Yekbar's tables: version, columns, keys, indexes, triggers, size,
    your triggers, views and sequences: whether a restore has left something out,
    the server: durability, isolation, pooler, clock, old transactions,
    the outbox: how many messages wait, and whether a relay runs,
    the workers: when each consumer's workers gave their last sign of life,
    the warnings of running workers, relays and HTTP handlers,
    the effects: whether planned calls are made, and which wait for a person.

With --broker it also checks

    whether claims are kept for as long as the broker may deliver again,
    whether the broker's settings can lose messages,
    whether the database was restored to an earlier moment.

For Kafka, --broker also takes the URL of a publisher, with its topics and no group. Then it checks whether the option partitioner sends keys to the partitions in which they are now.

JSON: worst, findings[]: check, level (ok, warning, problem), text, mend. Skipped checks are in skipped[], and don't count for worst.

Examples:

    yekbar doctor
    yekbar doctor --broker nats://127.0.0.1:4222/ORDERS/inventory
    yekbar doctor --broker 'kafka://127.0.0.1:9092/shipments?partitioner=sarama'
    yekbar doctor --json | jq '.findings[] | select(.level != "ok")'

Exit status:

    0    no problem, but maybe warnings
    1    a problem, also if the database can't be reached
    2    wrong flags; nothing was checked
    130  interrupted`
}

// Run checks everything and prints the findings.
func (c *doctorCommand) Run(p *program) error {
	d, err := c.parse()
	if err != nil {
		return &statusError{exitUsage, err}
	}
	b, err := c.parseBroker()
	if err != nil {
		return &statusError{exitUsage, err}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	findings, err := c.examine(ctx, p, d, b)
	if err != nil {
		return err
	}
	if ctx.Err() != nil {
		return &statusError{exitInterrupted, fmt.Errorf("interrupted: %w", ctx.Err())}
	}
	if c.JSON {
		made, skipped := findings.Split()
		err = terminal.WriteJSON(p.stdout, map[string]any{"worst": findings.Worst(), "findings": made, "skipped": skipped})
	} else {
		err = terminal.WriteFindings(p.stdout, d.String(), findings)
	}
	if err != nil {
		return err
	}
	if findings.Worst() == doctor.Problem {
		return &statusError{status: exitWrong}
	}
	return nil
}

func (c *doctorCommand) examine(ctx context.Context, p *program, d *database.Database, b *brokers.Broker) (doctor.Findings, error) {
	if _, err := os.Stat(d.File); d.File != "" && err != nil {
		// SQLite would create a missing file.
		return doctor.Findings{{Check: "connection", Level: doctor.Problem, Text: err.Error(), Mend: "correct the path; yekbar migrate creates the file"}}, nil
	}
	ctx = d.UntilSilent(ctx)
	locks := d.WatchLocks(ctx, c.LockWait, p.say)
	defer func() { _ = locks.Close(nil) }()
	db := d.Open(nil)
	defer db.Close()
	patient := c.patient(ctx, sqlstore.New(db, d.Dialect, sqlstore.Config{Schema: c.Schema, Prefix: c.Prefix}), b)
	patient.Exact = c.Exact
	var usage *brokerurl.Error
	if b != nil && errors.As(patient.Broker.Err, &usage) {
		return nil, &statusError{exitUsage, fmt.Errorf("--broker: %w", patient.Broker.Err)}
	}

	findings := findingsOf(ctx, d, patient)
	if wentSilent(ctx) { // all later checks have failed for this one reason
		return doctor.Findings{{Check: "connection", Level: doctor.Problem, Text: database.ErrSilent.Error(), Mend: "run yekbar doctor again when the server answers"}}, nil
	}
	return findings, nil
}

// parseBroker returns nil if no broker is named. It doesn't connect.
func (f *checkedBrokerFlags) parseBroker() (*brokers.Broker, error) {
	if f.Broker == "" {
		return nil, nil
	}
	b, err := brokers.Parse(f.Broker)
	if err != nil {
		return nil, fmt.Errorf("--broker: %w", err)
	}
	return b, nil
}

// patient asks the broker, if b is not nil, and returns the input of doctor.Examine.
func (f *checkedBrokerFlags) patient(ctx context.Context, store any, b *brokers.Broker) doctor.Patient {
	p := doctor.Patient{Store: store, ProcessID: database.ProcessID}
	switch {
	case b == nil:
	case b.IsPublisher():
		p.Broker = b.AskAsPublisher(ctx)
	default:
		p.Broker = doctor.AskBroker(ctx, b, store, f.Consumer, f.Retention)
		if !f.retentionGiven {
			p.Broker.AssumeRetention(ctx, store)
		}
	}
	return p
}

// findingsOf returns the doctor's findings, without the password of d.
func findingsOf(ctx context.Context, d *database.Database, p doctor.Patient) doctor.Findings {
	findings := doctor.Examine(ctx, p)
	for i := range findings {
		findings[i].Text = d.Clean(errors.New(findings[i].Text)).Error()
	}
	return findings
}
