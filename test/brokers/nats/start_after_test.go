package nats

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A takeover is a stream with the consumer "old". Each message's ID is its sequence. Odd
// ones have the subject NAME.odd, and the others NAME.even.
type takeover struct {
	*testing.T
	server, name string
	replicas     int
	js           jetstream.JetStream
	stream       jetstream.Stream
	published    int
}

func (o *takeover) createStream(c jetstream.StreamConfig) {
	o.js, o.name = connectNATS(o, o.server), servers.UniqueName("prices")
	c.Name, c.Subjects, c.Replicas = o.name, []string{o.name + ".*"}, o.replicas
	await.Success(o, func() (err error) {
		o.stream, err = o.js.CreateStream(o.Context(), c)
		return err
	})
	o.Cleanup(func() { _ = o.js.DeleteStream(context.Background(), o.name) })
}

func (o *takeover) createOld(c jetstream.ConsumerConfig) jetstream.Consumer {
	c.Durable, c.AckWait = "old", time.Hour
	return must.Get(o.stream.CreateConsumer(o.Context(), c))
}

// begin creates both, and publishes six messages.
func (o *takeover) begin(stream jetstream.StreamConfig, c jetstream.ConsumerConfig) jetstream.Consumer {
	o.createStream(stream)
	if c.FilterSubject != "" {
		c.FilterSubject = o.name + c.FilterSubject
	}
	old := o.createOld(c)
	o.publish(6)
	return old
}

func (o *takeover) publish(n int) {
	for range n {
		o.published++
		subject := o.name + []string{".even", ".odd"}[o.published%2]
		must.Get(o.js.Publish(o.Context(), subject, nil, jetstream.WithMsgID(strconv.Itoa(o.published))))
	}
}

// take receives one message for each letter: a acknowledges it, n gives it back, and - keeps it.
func (o *takeover) take(old jetstream.Consumer, steps string) {
	for _, step := range steps {
		switch m := must.Get(old.Next()); step {
		case 'a':
			must.Succeed(o, m.DoubleAck(o.Context()))
		case 'n':
			must.Get(o.js.Conn().Request(m.Reply(), []byte("-NAK"), waitTimeout))
		}
	}
}

func (o *takeover) endLeases(old jetstream.Consumer) {
	c := old.CachedInfo().Config
	c.AckWait = time.Microsecond
	must.Get(o.stream.UpdateConsumer(o.Context(), c))
}

const afterOld = "new?ensure=true&start_after=old"

func (o *takeover) open(durable string) (*natsbroker.Source, error) {
	s, err := natsbroker.OpenSource(o.Context(), o.server+"/"+o.name+"/"+durable)
	if err == nil {
		o.Cleanup(func() { _ = s.Close(context.Background()) })
	}
	return s, err
}

func (o *takeover) refuses(durable, cure string) {
	o.Helper()
	if _, err := o.open(durable); !strings.Contains(fmt.Sprint(err), cure) {
		o.Fatalf("the error is %v, want one with %q", err, cure)
	}
}

// gets opens a source, acknowledges its next messages, which must have these IDs, and closes it.
func (o *takeover) gets(durable string, ids ...int) {
	o.Helper()
	s, err := o.open(durable)
	must.Succeed(o, err)
	for _, want := range ids {
		d := receiveOne(o, s)
		if id := must.Get(d.Message()).ID; id != strconv.Itoa(want) {
			o.Fatalf("got message %s, want %d", id, want)
		}
		must.Succeed(o, d.Ack(o.Context()))
	}
	must.Succeed(o, s.Close(o.Context()))
}

func TestStartAfter(t *testing.T) {
	t.Parallel()
	t.Run("newest", func(t *testing.T) { testStartAfter(t, servers.NATS(t), 1) })
	t.Run("oldest", func(t *testing.T) {
		servers.Long(t)
		testStartAfter(t, servers.StartNATS(t, servers.Options{Version: servers.Oldest}).URL(), 1)
	})
	t.Run("cluster", func(t *testing.T) {
		servers.Long(t)
		testStartAfter(t, servers.StartNATSCluster(t, 3)[0].URL(), 3)
	})
}

func testStartAfter(t *testing.T, server string, replicas int) {
	type consumer = jetstream.ConsumerConfig
	run := func(name string, test func(*takeover)) {
		t.Run(name, func(t *testing.T) { test(&takeover{T: t, server: server, replicas: replicas}) })
	}
	for name, c := range map[string]struct {
		stream jetstream.StreamConfig
		old    consumer
		steps  string
		want   []int // nil: refused
	}{
		"never used":              {want: []int{1, 2}},
		"all acknowledged":        {steps: "aaa", want: []int{4, 5, 6}},
		"an unacknowledged end":   {steps: "aa--", want: []int{3, 4, 5}},
		"redelivered":             {steps: "ann--", want: []int{2, 3, 4}},
		"acknowledged above":      {steps: "a-a"},
		"the first one is open":   {steps: "-aa"},
		"a filter":                {old: consumer{FilterSubject: ".odd"}, steps: "a--", want: []int{3, 5}},
		"a filter, and mixed":     {old: consumer{FilterSubject: ".odd"}, steps: "a-a"},
		"direct reads":            {stream: jetstream.StreamConfig{AllowDirect: true}, steps: "a--", want: []int{2}},
		"direct reads, and mixed": {stream: jetstream.StreamConfig{AllowDirect: true}, steps: "a-a"},
		"acknowledges all":        {old: consumer{AckPolicy: jetstream.AckAllPolicy}, steps: "--a-", want: []int{4}},
		"acknowledges none":       {old: consumer{AckPolicy: jetstream.AckNonePolicy}, steps: "--", want: []int{3}},
		"has given a message up":  {old: consumer{MaxDeliver: 2}, steps: "anna", want: []int{4}},
	} {
		run(name, func(o *takeover) {
			old := o.begin(c.stream, c.old)
			o.take(old, c.steps)
			o.endLeases(old)
			if c.want == nil {
				o.refuses(afterOld, "are mixed")
			} else {
				o.gets(afterOld, c.want...)
			}
		})
	}
	run("push", (*takeover).afterPush)
	run("deliver new", (*takeover).afterDeliverNew)
	run("last per subject", (*takeover).afterLastPerSubject)
	run("mistakes", (*takeover).mistakes)
	run("interest", (*takeover).onInterest)
	run("work queue", (*takeover).onWorkQueue)
	run("many processes", (*takeover).manyProcesses)
	run("rewind", (*takeover).rewind)
	run("the old service returns", (*takeover).oldReturns)
	run("acknowledged by others", (*takeover).acknowledgedByOthers)
}

func (o *takeover) afterPush() {
	o.createStream(jetstream.StreamConfig{})
	o.publish(2)
	sub := must.Get(o.js.Conn().SubscribeSync(nats.NewInbox()))
	old := must.Get(o.stream.CreatePushConsumer(o.Context(), jetstream.ConsumerConfig{Durable: "old", DeliverSubject: sub.Subject, MaxAckPending: 1}))
	for range 2 {
		must.Succeed(o, must.Get(sub.NextMsg(waitTimeout)).AckSync(nats.AckWait(waitTimeout)))
	}
	o.refuses("old", "start_after=")
	o.refuses("old?ensure=true", "start_after=")
	o.refuses(afterOld, "still in use")
	must.Succeed(o, sub.Unsubscribe())
	await.True(o, waitTimeout, "no client", func() bool { return !must.Get(old.Info(o.Context())).PushBound })
	o.gets(afterOld) // at the stream's end
	o.publish(1)
	o.gets(afterOld, 3)
	if n := must.Get(o.stream.Consumer(o.Context(), "new")).CachedInfo().Config.MaxAckPending; n != 1 {
		o.Errorf("max_ack_pending is %d, want the old consumer's 1", n)
	}
}

func (o *takeover) afterDeliverNew() {
	o.createStream(jetstream.StreamConfig{})
	o.publish(4)
	o.createOld(jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverNewPolicy})
	o.publish(2)
	o.gets(afterOld, 5, 6)
}

func (o *takeover) afterLastPerSubject() {
	o.createStream(jetstream.StreamConfig{})
	o.publish(4)
	old := o.createOld(jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy, FilterSubject: o.name + ".*"})
	o.publish(1)
	o.refuses(afterOld, "caught up")
	o.take(old, "aa")
	o.gets(afterOld, 5)
}

func (o *takeover) mistakes() {
	old := o.begin(jetstream.StreamConfig{}, jetstream.ConsumerConfig{FilterSubject: ".odd"})
	o.refuses("new?start_after=old", "add ensure=true")
	o.refuses("new?ensure=true&start_after=", "is empty")
	o.refuses("new?ensure=true&start_after=olf", "doesn't exist")
	o.refuses("old?ensure=true&start_after=old", "another name")
	o.refuses(afterOld+"&subjects="+o.name+".*", "would be skipped")
	o.take(old, "a-")
	o.refuses(afterOld, "may still be handling")
	o.gets("new?ensure=true", 1) // no refusal has created it
	o.refuses(afterOld, "another start")
}

func (o *takeover) onInterest() {
	o.take(o.begin(jetstream.StreamConfig{Retention: jetstream.InterestPolicy}, jetstream.ConsumerConfig{}), "aa")
	o.gets(afterOld)
	must.Succeed(o, o.stream.DeleteConsumer(o.Context(), "old"))
	o.gets(afterOld, 3, 4, 5, 6)
}

func (o *takeover) onWorkQueue() {
	o.take(o.begin(jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy}, jetstream.ConsumerConfig{}), "a-a")
	o.refuses(afterOld, "delete its consumer")
	await.True(o, waitTimeout, "four messages", func() bool { return must.Get(o.stream.Info(o.Context())).State.Msgs == 4 })
	must.Succeed(o, o.stream.DeleteConsumer(o.Context(), "old"))
	o.gets("new?ensure=true", 2, 4, 5, 6)
}

func (o *takeover) manyProcesses() {
	o.take(o.begin(jetstream.StreamConfig{}, jetstream.ConsumerConfig{}), "aa")
	var starts sync.WaitGroup
	errs := make([]error, 8)
	for i := range errs {
		starts.Go(func() { _, errs[i] = o.open(afterOld) })
	}
	starts.Wait()
	must.Succeed(o, errs...)
	o.gets(afterOld, 3, 4, 5, 6)
	must.Succeed(o, o.stream.Purge(o.Context())) // moves the old consumer, which is no use of it
	o.publish(1)
	o.gets(afterOld, 7)
}

func (o *takeover) rewind() {
	o.take(o.begin(jetstream.StreamConfig{}, jetstream.ConsumerConfig{}), "aaaa")
	for range 2 { // the start outlasts a rewind
		o.gets(afterOld, 5, 6)
		s := must.Get(o.open("new"))
		ids := ""
		for m, err := range s.Acknowledged(o.Context(), nil, 100) {
			ids += must.Get(m, err).ID
		}
		if ids != "65" {
			o.Errorf("the acknowledged messages are %s, want 65: a worker would suspect a restore", ids)
		}
		if err := s.Rewind(o.Context(), map[string]string{o.name: "4"}); !strings.Contains(fmt.Sprint(err), o.name+"=5") {
			o.Fatalf("a rewind before the start returned %v", err)
		}
		must.Succeed(o, s.Rewind(o.Context(), map[string]string{o.name: "5"}))
	}
}

func (o *takeover) oldReturns() {
	old := o.begin(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
	o.take(old, "aa")
	o.gets(afterOld, 3, 4, 5, 6)
	s := must.Get(o.open(afterOld))
	o.take(old, "a")
	ctx, cancel := context.WithTimeout(o.Context(), waitTimeout)
	defer cancel()
	if _, err := s.Receive(ctx, 1); !strings.Contains(fmt.Sprint(err), "used again") {
		o.Fatalf("Receive returned %v", err)
	}
	o.refuses(afterOld, "used again")
	must.Succeed(o, s.Close(ctx), o.stream.DeleteConsumer(ctx, "new"))
	o.gets(afterOld, 4)
}

func (o *takeover) acknowledgedByOthers() {
	old := o.begin(jetstream.StreamConfig{}, jetstream.ConsumerConfig{FilterSubject: ".odd"})
	o.publish(6)
	o.take(old, "aaaaa")
	for durable, want := range map[string]string{"all?ensure=true": "1379", afterOld: "", "even?ensure=true&subjects=" + o.name + ".even": ""} {
		ids := ""
		for _, m := range must.Get(must.Get(o.open(durable)).AcknowledgedByOthers(o.Context(), 2))["old"] {
			ids += m.ID
		}
		if ids != want {
			o.Errorf("%s sees the messages %q, want %q", durable, ids, want)
		}
	}
}
