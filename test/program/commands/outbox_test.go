package commands

import (
	"context"
	"database/sql"
	"os/exec"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// sends has the program publish an outbox to NATS, and checks which messages
// are left.
func (o *installation) sends(on databaseServer) {
	o.t.Helper()
	ctx := o.t.Context()
	url := servers.NATS(o.t)
	nc, err := natsbroker.Connect(url)
	if err != nil {
		o.t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		o.t.Fatal(err)
	}
	topic := servers.UniqueName("sent")
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: topic, Subjects: []string{topic}})
	if err != nil {
		o.t.Fatal(err)
	}
	defer func() {
		if err := js.DeleteStream(context.WithoutCancel(ctx), topic); err != nil {
			o.t.Error(err)
		}
	}()
	box, err := outbox.New(o.store, outbox.Config{Source: "/shop"})
	if err != nil {
		o.t.Fatal(err)
	}
	const n = 100
	var ms []*yekbar.Message
	for i := range n {
		ms = append(ms, &yekbar.Message{Topic: topic, OrderingKey: "key-" + strconv.Itoa(i%7), Payload: []byte(strconv.Itoa(i))})
	}
	ms = append(ms, &yekbar.Message{ID: "lost", Topic: "unknown"})
	err = o.store.InTx(ctx, func(ctx context.Context, tx *sql.Tx) error { return box.Add(ctx, tx, ms...) })
	if err != nil {
		o.t.Fatal(err)
	}
	o.call(0, "outbox: 101 waiting", "status")
	args := []string{"relay", "--database", o.url, "--route", topic + "=" + url}
	if on.name == "PostgreSQL" {
		args = append(args, "--listen")
	}
	relay := subprocess.Launch(o.t, exec.Command(o.program, args...))
	deadline := time.Now().Add(time.Minute)
	for {
		s, err := whole.Backend(o.store).OutboxQueue().Stats(ctx)
		if err != nil {
			o.t.Fatal(err)
		}
		if s.Waiting == 0 && s.Dead == 1 {
			break
		}
		if time.Now().After(deadline) {
			o.t.Fatalf("after a minute there is %+v", s)
		}
		<-time.After(50 * time.Millisecond)
	}
	if err := relay.Terminate(); err != nil {
		o.t.Error(err)
	}
	info, err := stream.Info(ctx)
	if err != nil || info.State.Msgs != n {
		o.t.Errorf("the stream has %d messages, want %d: %v", info.State.Msgs, n, err)
	}
	o.call(0, "no route matches", "outbox", "list", "--state", "dead")
	status := 1 // fsync is off
	if on.dialect == sqlstore.MariaDB {
		status = 0
	}
	o.call(status, "dead messages: 1", "doctor")
	o.call(0, "outbox-discard: 1 message", "outbox", "discard", "--all", "--reason", "a test")
	o.call(0, "  outbox-discard ", "audit", "--limit", "1")
	o.call(0, "waiting       0", "outbox", "stats")
}
