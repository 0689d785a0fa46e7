package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/yekbar-go/yekbar/broker"
)

// readRights are a source's rights to read its topics and its group. One that is missing at the
// start is a mistake, and ends the worker. One that is taken away later is an outage: tools
// replace ACLs by deleting and creating them. Only Receive uses it, one call at a time.
type readRights struct {
	client *kgo.Client
	topics []string
	group  string

	started    bool  // Receive was called before
	hadAtStart bool  // the brokers denied no right then
	missing    error // the denial, for as long as it lasts
}

// receive calls next, unless a right is missing.
func (r *readRights) receive(ctx context.Context, next func() ([]broker.Delivery, error)) ([]broker.Delivery, error) {
	if !r.started {
		r.started = true
		r.hadAtStart = !denied(r.ask(ctx))
	}

	// Not every denial is repeated: a member without partitions fetches nothing.
	if r.missing != nil && denied(r.ask(ctx)) {
		return nil, r.missing
	}
	r.missing = nil

	ds, err := next()
	if r.hadAtStart && denied(err) {
		r.missing = fmt.Errorf("%w: the user has lost a right: %w", broker.ErrOutage, err)
		return ds, r.missing
	}
	return ds, err
}

// ask returns an error for which denied is true if a right is missing. Other errors say nothing.
func (r *readRights) ask(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	topics, err := readableTopics(ctx, kadm.NewClient(r.client), r.topics...)
	if err != nil {
		return err
	}

	// The heartbeat of an unknown member changes nothing. Every broker checks the right before
	// it looks for the group, so this needs no coordinator.
	heartbeat := kmsg.NewPtrHeartbeatRequest()
	heartbeat.Group = r.group
	heartbeat.MemberID = "yekbar-checks-its-rights"
	leader := topics[r.topics[0]].Partitions[0].Leader
	answer, err := heartbeat.RequestWith(ctx, r.client.Broker(int(leader)))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(answer.ErrorCode)
}

// denied reports whether the user lacks a right.
func denied(err error) bool {
	return forbidden(err) || errors.Is(err, kerr.GroupAuthorizationFailed)
}

// rejoinIfDenied has the member join its group again if it may not read the offset of a new
// partition. The client library would go on without that partition, also when the right is back.
func rejoinIfDenied(_ context.Context, _ *kgo.Client, answer *kmsg.OffsetFetchResponse) error {
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); denied(err) {
				return err
			}
		}
	}
	return nil
}

// readableTopics describes topics. It returns kerr.TopicAuthorizationFailed if the broker says
// that the user may not read one. A refused fetch would say that too, but the broker logs it.
func readableTopics(ctx context.Context, admin *kadm.Client, names ...string) (kadm.TopicDetails, error) {
	topics, err := admin.ListTopics(kadm.WithAuthorizedOps(ctx), names...)
	if err != nil {
		return nil, err
	}

	for _, t := range topics.Sorted() {
		// Other products than Apache Kafka may list no rights, not even the one just used.
		listsRights := slices.Contains(t.AuthorizedOperations, kadm.OpDescribe)
		if listsRights && !slices.Contains(t.AuthorizedOperations, kadm.OpRead) {
			return nil, fmt.Errorf("reading the topic %q: %w", t.Topic, kerr.TopicAuthorizationFailed)
		}
	}
	return topics, topics.Error()
}
