package nats

import (
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/test/harness/brokeradvice"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// pinned returns the configuration of a consumer that a person has made for single_active.
func pinned(c jetstream.ConsumerConfig) jetstream.ConsumerConfig {
	c.PriorityPolicy = jetstream.PriorityPolicyPinned
	c.PriorityGroups = []string{"ledger"}
	return c
}

func (s *site) wantOrder() {
	s.URL += "&single_active=true"
	s.Worker.Order = worker.ByKey
}

func TestAdviceForSingleActive(t *testing.T) {
	brokeradvice.Run(t, newSite, []row{
		{
			Name: "an existing consumer moves, with its backlog",
			Cause: func(s *site) {
				s.LeaveBacklog()
				s.wantOrder()
			},
			In:     brokeradvice.Refusal,
			Says:   "single_active needs a pinned consumer",
			Follow: (*site).editAsTold,
		},
		{
			Name:   "a pinned consumer without the option",
			Cause:  withConsumer(pinned(jetstream.ConsumerConfig{})),
			In:     brokeradvice.Refusal,
			Says:   "add single_active=true",
			Follow: (*site).wantOrder,
		},
		{
			Name: "a delivery limit",
			Cause: func(s *site) {
				s.create(jetstream.StreamConfig{}, pinned(jetstream.ConsumerConfig{MaxDeliver: 100}))
				s.wantOrder()
			},
			In:     brokeradvice.Refusal,
			Says:   "has max_deliver",
			Follow: (*site).runCommand,
		},
		{
			Name: "the last message of each subject",
			Cause: func(s *site) {
				lastOnes := jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy, FilterSubject: s.Topic}
				s.create(jetstream.StreamConfig{}, pinned(lastOnes))
				s.wantOrder()
			},
			In:   brokeradvice.Refusal,
			Says: "would skip messages",
			Follow: func(s *site) {
				s.runCommand()
				add := s.Cut(`nats (consumer add [^,]*), with its subjects`)
				add[slices.Index(add, "SEQUENCE")] = "1"
				s.nats(append(add, "--defaults")...)
			},
		},
		{
			Name: "an old server",
			Cause: func(s *site) {
				s.ownServer(servers.Options{Version: servers.Oldest})
				s.wantOrder()
			},
			In:   brokeradvice.Refusal,
			Says: "needs nats-server 2.14 or later",
			Follow: func(s *site) {
				s.Edit("single_active=true", "max_ack_pending=1")
				s.Worker.SingleProcess = true
			},
		},
	})
}
