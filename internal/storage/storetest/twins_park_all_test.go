package storetest_test

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A wrongParking is the right store with another ParkAll.
type wrongParking struct {
	*right
	park func(ctx context.Context, r *right, messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error)
}

func (s wrongParking) ParkAll(ctx context.Context, messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error) {
	return s.park(ctx, s.right, messages, wait)
}

func (s wrongParking) twist(r *right, _ *instance) yekbar.Store[tx] {
	s.right = r
	return s
}

func parkBackwards(ctx context.Context, r *right, messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error) {
	messages = slices.Clone(messages)
	slices.Reverse(messages)
	return r.ParkAll(ctx, messages, wait)
}

func parkWithoutPayloads(ctx context.Context, r *right, messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error) {
	var emptied []*yekbar.HeldMessage
	for _, h := range messages {
		empty := *h
		empty.Message.Payload = nil
		emptied = append(emptied, &empty)
	}
	return r.ParkAll(ctx, emptied, wait)
}

func parkTheOthersAnyway(ctx context.Context, r *right, messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error) {
	claimed, err := r.ParkAll(ctx, messages, wait)
	if err != nil {
		for i := range messages {
			_, _ = r.ParkAll(ctx, messages[i:i+1], wait) // the first error is returned
		}
	}
	return claimed, err
}

// A forgetfulStore reports that it has ended a stand-in, and does nothing.
type forgetfulStore struct{ *right }

func (forgetfulStore) EndStandIn(context.Context, string, yekbar.Claim, func(yekbar.Claimed) error) error {
	return nil
}

var parkAllTwins = []twin{
	{"never ends a stand-in", []string{"a stand-in becomes its message, if that has no claim", "a stand-in is deleted, if its message has a claim", "a stand-in stays while its message is in flight"},
		func(r *right, _ *instance) yekbar.Store[tx] { return forgetfulStore{r} }},
	{"parks many messages backwards", []string{"ParkAll parks the messages without a claim, and leaves the others", "ParkAll keeps the order of a key"},
		wrongParking{park: parkBackwards}.twist},
	{"parks many messages without their payloads", []string{"ParkAll stores any content"},
		wrongParking{park: parkWithoutPayloads}.twist},
	{"parks a part of many messages", []string{"ParkAll parks nothing if an ordered message meets an ignored one", "ParkAll parks nothing while a copy is in flight"},
		wrongParking{park: parkTheOthersAnyway}.twist},
}
