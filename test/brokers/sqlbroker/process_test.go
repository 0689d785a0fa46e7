package sqlbroker_test

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// consumerRole is the role of the process that a test stops for a while.
const consumerRole = "sqlbroker consumer"

type consumerConfig struct{ Driver, DSN string }

// consumeOne receives a message and reports it. After it has read a line, it
// acknowledges the message and reports the result.
func consumeOne(ctx context.Context, c consumerConfig, lines <-chan string) error {
	d := firstDriver(c.Driver)
	db, err := sqlstore.Open(d.driver, c.DSN)
	if err != nil {
		return err
	}
	defer db.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	b, err := sqlbroker.New(db, d.dialect, sqlbroker.Config{})
	if err != nil {
		return err
	}
	s, err := sqlbroker.NewSource(ctx, b, sqlbroker.SourceConfig{Queue: "orders", Lease: time.Second})
	if err != nil {
		return err
	}
	ds, err := s.Receive(ctx, 1)
	if err != nil {
		return err
	}
	subprocess.Say("received")
	select {
	case <-lines:
	case <-ctx.Done():
		return ctx.Err()
	}
	err = ds[0].Ack(ctx)
	subprocess.Say("lost: %t", errors.Is(err, broker.ErrLost))
	return s.Close(ctx)
}

// TestAStoppedProcessSettlesNothing stops a process that holds a message for longer
// than the lease. Another process then receives the message, and the late
// acknowledgement of the first one must fail.
func TestAStoppedProcessSettlesNothing(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, func(t *testing.T, d driver) {
		servers.Slot(t)
		dsn := d.newDatabase(t)
		db := d.migrated(t, dsn)
		b := d.newBroker(t, db)
		publish(t, b, "orders", 1)
		p := subprocess.Start(t, consumerRole, consumerConfig{d.name, dsn})
		if _, err := p.WaitLine(time.Minute, "received"); err != nil {
			t.Fatal(err)
		}
		p.Signal(syscall.SIGSTOP)
		s := newSource(t, b, sqlbroker.SourceConfig{Queue: "orders", Lease: time.Minute})
		mine := brokersuite.Receive(t, s, 1)[0]
		if n, _ := mine.Attempt(); n != 2 {
			t.Errorf("attempt %d", n)
		}
		p.Send("go on")
		p.Signal(syscall.SIGCONT)
		if _, err := p.WaitLine(time.Minute, "lost: true"); err != nil {
			t.Error(err)
		}
		if err := p.WaitEnd(); err != nil {
			t.Error(err)
		}
		if n := queryInt(t, db, "SELECT COUNT(*) FROM "+d.table()); n != 1 {
			t.Errorf("the queue has %d messages", n)
		}
		if err := mine.Ack(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
