package yekbartest

import (
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/worker"
)

// A lane is a group of samples that the worker keeps in their order.

// laneOf returns the index of the first sample in m's lane.
func (r *trial[Tx]) laneOf(m *yekbar.Message) int {
	m = r.described[slices.Index(r.Messages, m)]
	return slices.IndexFunc(r.described, func(first *yekbar.Message) bool {
		return first == m || r.Order == worker.Strict || (r.Order == worker.ByKey && m.OrderingKey != "" && m.OrderingKey == first.OrderingKey)
	})
}

func (r *trial[Tx]) lanes() [][]*yekbar.Message {
	lanes := make([][]*yekbar.Message, len(r.Messages))
	for _, m := range r.Messages {
		if r.identity(m) != "" { // otherwise Config.Ignore skips it, without a transaction
			lanes[r.laneOf(m)] = append(lanes[r.laneOf(m)], m)
		}
	}
	return slices.DeleteFunc(lanes, func(lane []*yekbar.Message) bool { return lane == nil })
}

func (r *trial[Tx]) anotherOrder() error {
	lanes := r.lanes()
	if len(lanes) < 2 {
		return notTested("the samples can have only one order")
	}
	slices.Reverse(lanes)
	err := r.deliverAndCompare(len(r.Messages)-1, "the messages came in the opposite order", slices.Concat(lanes...)...)
	// With three messages of a key, the opposite order can hide a mistake: a handler may be
	// right if "cancelled" comes first, and wrong if it comes between "placed" and "paid".
	for _, ofKey := range broker.Lanes(r.described) {
		for i := 1; err == nil && r.Order != worker.ByKey && len(ofKey) > 2 && i < len(ofKey); i++ {
			err = r.swap(ofKey[i-1], ofKey[i])
		}
	}
	return err
}

// swap delivers the samples to a new database, with two of them exchanged.
func (r *trial[Tx]) swap(i, j int) error {
	next, err := newTrial(r.t, r.proof, r.check)
	if err != nil {
		return err
	}
	ms := slices.Clone(r.Messages)
	ms[i], ms[j] = ms[j], ms[i]
	return next.deliverAndCompare(len(ms)-1, r.describe(ms[i])+" came before "+r.describe(ms[j]), ms...)
}
