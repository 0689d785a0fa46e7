package nats

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/brokeradvice"
	"github.com/yekbar-go/yekbar/worker"
)

func TestAdviceAtTheStart(t *testing.T) {
	brokeradvice.Run(t, newSite, []row{
		{
			Name:   "no stream: the URL creates it",
			Cause:  func(s *site) { s.Options("") },
			In:     brokeradvice.Refusal,
			Says:   "ensure=true&stream_subjects=SUBJECTS",
			Follow: func(s *site) { s.Options("ensure=true&stream_subjects=" + s.Topic) },
		},
		{
			Name:   "no stream: a person creates it",
			Cause:  func(s *site) { s.Options("ensure=true") },
			In:     brokeradvice.Refusal,
			Says:   "add stream_subjects=SUBJECTS to the URL, or create it",
			Follow: (*site).addStream,
		},
		{
			Name: "no consumer: the URL creates it",
			Cause: func(s *site) {
				s.addStream()
				s.Publish()
				s.Options("")
			},
			In:     brokeradvice.Refusal,
			Says:   "ensure=true in the URL",
			Follow: func(s *site) { s.Options("ensure=true") },
		},
		{
			Name: "no consumer: a person creates it",
			Cause: func(s *site) {
				s.addStream()
				s.Publish()
				s.Options("")
			},
			In:     brokeradvice.Refusal,
			Says:   "nats consumer add",
			Follow: (*site).addConsumer,
		},
		{
			Name: "the stream lacks a subject",
			Cause: func(s *site) {
				s.create(jetstream.StreamConfig{Subjects: []string{s.Topic + ".placed"}}, jetstream.ConsumerConfig{})
				s.URL += "," + s.Topic + ".*"
			},
			In:     brokeradvice.Refusal,
			Says:   "add the subject (nats stream edit",
			Follow: (*site).runCommand,
		},
		{
			Name: "the consumer lacks a subject",
			Cause: func(s *site) {
				s.create(jetstream.StreamConfig{Subjects: []string{s.Topic + ".*"}}, jetstream.ConsumerConfig{FilterSubject: s.Topic})
				s.URL += "&subjects=" + s.Topic + "," + s.Topic + ".paid"
			},
			In:     brokeradvice.Refusal,
			Says:   "add the subject (nats consumer edit",
			Follow: (*site).runCommand,
		},
		{
			Name: "a push consumer",
			Cause: func(s *site) {
				s.addStream()
				s.Done(s.js.CreatePushConsumer(s.Context(), s.Topic, jetstream.ConsumerConfig{Durable: "inventory", DeliverSubject: "to." + s.Topic}))
				s.Publish()
			},
			In:     brokeradvice.Refusal,
			Says:   "it is a push consumer",
			Follow: (*site).startAfter,
		},
		{
			Name:   "no explicit acknowledgements",
			Cause:  withConsumer(jetstream.ConsumerConfig{AckPolicy: jetstream.AckAllPolicy}),
			In:     brokeradvice.Refusal,
			Says:   "start_after=inventory",
			Follow: (*site).startAfter,
		},
		{
			Name:   "priority groups",
			Cause:  withConsumer(jetstream.ConsumerConfig{PriorityPolicy: jetstream.PriorityPolicyOverflow, PriorityGroups: []string{"a"}}),
			In:     brokeradvice.Refusal,
			Says:   "has priority groups",
			Follow: (*site).startAfter,
		},
		{
			Name:   "a backoff",
			Cause:  withConsumer(jetstream.ConsumerConfig{BackOff: []time.Duration{time.Minute, time.Hour}}),
			In:     brokeradvice.Refusal,
			Says:   "has BackOff",
			Follow: func(s *site) { s.editConsumer("--backoff", "none") },
		},
		{
			Name:   "headers only",
			Cause:  withConsumer(jetstream.ConsumerConfig{HeadersOnly: true}),
			In:     brokeradvice.Refusal,
			Says:   "delivers headers only",
			Follow: (*site).runCommand,
		},
		{
			Name: "start_after in a work queue",
			Cause: func(s *site) {
				s.create(jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy}, jetstream.ConsumerConfig{})
				s.startAfter()
			},
			In:   brokeradvice.Refusal,
			Says: "a work queue allows one consumer",
			Follow: func(s *site) {
				s.runCommand()
				s.removeStartAfter()
			},
		},
		{
			Name: "start_after without the old consumer",
			Cause: func(s *site) {
				s.addStream()
				s.Publish()
				s.startAfter()
			},
			In:     brokeradvice.Refusal,
			Says:   "that consumer doesn't exist",
			Follow: func(s *site) { s.nats(append(s.Cut(`nats (consumer add .*) SEQUENCE`), "1", "--defaults")...) },
		},
		{
			Name: "start_after for a consumer that exists",
			Cause: func(s *site) {
				s.create(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
				s.nats("consumer", "add", s.Topic, "inventory-2", "--pull", "--defaults")
				s.startAfter()
			},
			In:     brokeradvice.Refusal,
			Says:   "it already exists with another start",
			Follow: (*site).runCommand,
		},
		{
			Name: "start_after with further subjects",
			Cause: func(s *site) {
				s.create(jetstream.StreamConfig{}, jetstream.ConsumerConfig{FilterSubject: s.Topic})
				s.startAfter()
				s.URL += "&subjects=refunds"
			},
			In:     brokeradvice.Refusal,
			Says:   "Leave the subjects out",
			Follow: func(s *site) { s.Edit("&subjects=refunds", "") },
		},
		{
			Name: "start_after while the old service may be working",
			Cause: func(s *site) {
				s.create(jetstream.StreamConfig{}, jetstream.ConsumerConfig{AckWait: time.Hour})
				s.nats("consumer", "next", s.Topic, "inventory", "--no-ack")
				s.startAfter()
			},
			In:     brokeradvice.Refusal,
			Says:   "when its ack_wait has passed",
			Follow: func(s *site) { s.editConsumer("--wait=1ms") },
		},
	})
}

func TestAdviceOfWarnings(t *testing.T) {
	brokeradvice.Run(t, newSite, []row{
		{
			Name:   "a delivery limit",
			Cause:  withConsumer(jetstream.ConsumerConfig{MaxDeliver: 10}),
			In:     brokeradvice.Warning,
			Says:   "(max_deliver)",
			Follow: (*site).runCommand,
		},
		{
			Name:   "a full stream deletes",
			Cause:  withStream(jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy, MaxMsgs: 100}),
			In:     brokeradvice.Warning,
			Says:   "is full (max_msgs, max_bytes)",
			Follow: (*site).runCommand,
		},
		{
			Name:   "a full subject deletes: no limit",
			Cause:  withStream(jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy, MaxMsgsPerSubject: 100}),
			In:     brokeradvice.Warning,
			Says:   "is full (max_msgs_per_subject)",
			Follow: func(s *site) { s.editStream("--max-msgs-per-subject=-1") },
		},
		{
			Name:   "a full subject deletes: discard new",
			Cause:  withStream(jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy, MaxMsgsPerSubject: 100}),
			In:     brokeradvice.Warning,
			Says:   "is full (max_msgs_per_subject)",
			Follow: func(s *site) { s.editStream("--discard=new", "--discard-per-subject") },
		},
		{
			Name: "an idle consumer is deleted",
			Cause: func(s *site) {
				s.create(jetstream.StreamConfig{Retention: jetstream.InterestPolicy}, jetstream.ConsumerConfig{InactiveThreshold: time.Hour})
			},
			In:   brokeradvice.Warning,
			Says: "(inactive_threshold)",
			Follow: func(s *site) {
				s.Done(s.js.UpdateConsumer(s.Context(), s.Topic, jetstream.ConsumerConfig{Durable: "inventory"}))
			},
		},
		{
			Name:  "a stream in memory",
			Cause: withStream(jetstream.StreamConfig{Storage: jetstream.MemoryStorage}),
			In:    brokeradvice.Warning,
			Says:  "is only in memory",
			Follow: func(s *site) {
				s.WorkAndStop()
				s.deleteStream()
				s.addStream()
			},
		},
		{
			Name: "fewer replicas than the URL",
			Cause: func(s *site) {
				s.addStream()
				s.URL += "&stream_replicas=3"
			},
			In:   brokeradvice.Warning,
			Says: "the URL says stream_replicas=3",
			Follow: func(s *site) {
				s.Edit("&stream_replicas=3", "")
				s.Restart()
			},
		},
		{
			Name: "a shorter age than the URL",
			Cause: func(s *site) {
				s.create(jetstream.StreamConfig{MaxAge: time.Hour}, jetstream.ConsumerConfig{})
				s.URL += "&stream_max_age=24h"
			},
			In:     brokeradvice.Warning,
			Says:   "the URL says stream_max_age",
			Follow: func(s *site) { s.editStream("--max-age=24h") },
		},
		{
			Name:   "messages outlive their claims",
			Cause:  withStream(jetstream.StreamConfig{MaxAge: 1000 * time.Hour}),
			In:     brokeradvice.Warning,
			Says:   "has a max_age of",
			Follow: func(s *site) { s.editStream("--max-age=24h") },
		},
		{
			Name: "a filter is taken away",
			Cause: func(s *site) {
				s.URL += "," + s.Topic + ".paid&max_deliver=10&subjects=" + s.Topic + "," + s.Topic + ".paid"
				s.Work()
				s.editConsumer("--filter", s.Topic) // the warning about max_deliver makes the worker look soon
			},
			In:     brokeradvice.Warning,
			Says:   "doesn't deliver the subject",
			Follow: func(s *site) { s.editConsumer("--filter", s.Topic, "--filter", s.Topic+".paid") },
		},
		{
			Name: "the order needs one pending message",
			Cause: func(s *site) {
				s.create(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})
				s.URL += "&max_ack_pending=1"
				s.Worker.Order = worker.ByKey
				s.Worker.SingleProcess = true
			},
			In:     brokeradvice.Warning,
			Says:   "asks for max_ack_pending=1",
			Follow: func(s *site) { s.editConsumer("--max-pending=1") },
		},
		{
			Name: "a purge",
			Cause: func(s *site) {
				s.WorkAndStop()
				s.Publish()
				s.nats("stream", "purge", s.Topic, "--force")
				s.Start()
			},
			In:     brokeradvice.Doctor,
			Says:   "a purge has removed them",
			Follow: (*site).ResendAndConfirm,
		},
	})
}

// These checks are the same for all brokers.
func TestAdviceOfDoctor(t *testing.T) {
	brokeradvice.Run(t, newSite, []row{
		{
			Name: "a wrong URL",
			Cause: func(s *site) {
				s.Work()
				s.Edit("/inventory", "/inventroy")
			},
			In:     brokeradvice.Doctor,
			Says:   "correct --broker",
			Follow: func(s *site) { s.Edit("/inventroy", "/inventory") },
		},
		{
			Name: "another subscription",
			Cause: func(s *site) {
				s.Work()
				s.nats("consumer", "add", s.Topic, "billing", "--pull", "--defaults")
				s.Edit("/inventory", "/billing")
			},
			In:     brokeradvice.Doctor,
			Says:   "the consumer has registered",
			Follow: func(s *site) { s.Edit("/billing", "/inventory") },
		},
		{
			Name:   "a single delivery",
			Cause:  withConsumer(jetstream.ConsumerConfig{MaxDeliver: 1}),
			In:     brokeradvice.Doctor,
			Says:   "delivers a message only once",
			Follow: func(s *site) { s.editConsumer("--max-deliver=-1") },
		},
		{
			Name:   "a delivery limit",
			Cause:  withConsumer(jetstream.ConsumerConfig{MaxDeliver: 10}),
			In:     brokeradvice.Doctor,
			Says:   "the broker gives a message up after 10",
			Follow: func(s *site) { s.editConsumer("--max-deliver=-1") },
		},
		{
			Name:  "messages are kept for ever: so are claims",
			Cause: (*site).Work,
			In:    brokeradvice.Doctor,
			Says:  "again at any time",
			Follow: func(s *site) {
				s.Consumer.Retention = yekbar.KeepForever
				s.Restart()
			},
		},
		{
			Name:   "messages are kept for ever: a limit",
			Cause:  (*site).Work,
			In:     brokeradvice.Doctor,
			Says:   "again at any time",
			Follow: func(s *site) { s.editStream("--max-age=24h") },
		},
		{
			Name:   "messages are kept for longer than claims",
			Cause:  withStream(jetstream.StreamConfig{MaxAge: 1000 * time.Hour}),
			In:     brokeradvice.Doctor,
			Says:   "set Config.Retention to more than that",
			Follow: func(s *site) { s.Consumer.Retention = 1001 * time.Hour },
		},
		{
			Name: "a long pause",
			Cause: func(s *site) {
				s.URL += "&stream_max_age=1m"
				s.Work()
				s.Yekbar("pause", "inventory", "--reason", "test")
			},
			In:     brokeradvice.Doctor,
			Says:   "the broker may drop a message after",
			Follow: func(s *site) { s.Yekbar("resume", "inventory", "--reason", "test") },
		},
	})
}
