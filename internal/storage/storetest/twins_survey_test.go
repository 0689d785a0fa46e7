package storetest_test

import (
	"context"
	"iter"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// surveying is the right store with one mistake in its reads for overviews and lists.
type surveying struct {
	*right
	mistake string
}

func surveyTwin(mistake, caught string) twin {
	return twin{mistake, []string{caught}, func(r *right, _ *instance) yekbar.Store[tx] { return surveying{r, mistake} }}
}

var surveyTwins = []twin{
	surveyTwin("counts all", "survey: Tally counts up to a limit, and ListConsumers counts nothing"),
	surveyTwin("counts only the sample", "survey: Tally counts up to a limit, and ListConsumers counts nothing"),
	surveyTwin("has no age of a large outbox", "survey: the outbox is counted up to a limit, and listed without content"),
	surveyTwin("lists payloads", "survey: Heads lists held messages without their content"),
	surveyTwin("cuts long errors", "survey: Heads lists held messages without their content"),
	surveyTwin("takes each effect for called", "survey: Heads finds the effects that have a call"),
	surveyTwin("lists restored messages as discarded", "survey: Discarded lists what can be restored"),
	surveyTwin("counts the whole outbox", "survey: the outbox is counted up to a limit, and listed without content"),
	surveyTwin("lists the outbox's payloads", "survey: the outbox is counted up to a limit, and listed without content"),
}

func (s surveying) Tally(ctx context.Context, f yekbar.HeldFilter, sample int) (storage.Tally, error) {
	if s.mistake == "counts all" {
		f.Limit = 1000
	}
	if s.mistake == "counts only the sample" {
		f.Limit = min(f.Limit, sample)
	}
	return s.right.Tally(ctx, f, sample)
}

func (s surveying) Heads(ctx context.Context, f storage.HeadFilter) iter.Seq2[*storage.Head, error] {
	f.Called = f.Called && s.mistake != "takes each effect for called"
	return func(yield func(*storage.Head, error) bool) {
		for h, err := range s.right.Heads(ctx, f) {
			switch {
			case err != nil:
			case s.mistake == "lists payloads":
				h.Message.Payload = []byte("payload of " + h.MessageID)
			case s.mistake == "cuts long errors" && f.Brief && len(h.Errors) > 0:
				h.Errors[0] = h.Errors[0][:min(len(h.Errors[0]), 512)]
			}
			if !yield(h, err) {
				return
			}
		}
	}
}

func (s surveying) Discarded(ctx context.Context, consumer string, limit int) ([]*storage.Head, error) {
	hs, err := s.right.Discarded(ctx, consumer, limit)
	if s.mistake == "lists restored messages as discarded" && len(hs) < limit {
		hs = slices.Insert(hs, 2, &storage.Head{HeldMessage: yekbar.HeldMessage{MessageID: "restored"}})
	}
	return hs, err
}

func (s surveying) OutboxQueue() outboxtable.Queue {
	q := s.Store.OutboxQueue()
	return surveyingQueue{q, q, s.mistake}
}

type surveyingQueue struct {
	outboxtable.Queue
	survey  outboxtable.Queue
	mistake string
}

func (q surveyingQueue) StatsUpTo(ctx context.Context, limit int) (outboxtable.Stats, error) {
	if q.mistake == "counts the whole outbox" {
		return q.Stats(ctx)
	}
	s, err := q.survey.StatsUpTo(ctx, limit)
	if q.mistake == "has no age of a large outbox" && s.Waiting == int64(limit) {
		s.Oldest = -1 // the clock of the suite may stand still
	}
	return s, err
}

func (q surveyingQueue) Heads(ctx context.Context, f outboxtable.Filter) iter.Seq2[*outboxtable.Row, error] {
	if q.mistake == "lists the outbox's payloads" {
		return q.Rows(ctx, f)
	}
	return q.survey.Heads(ctx, f)
}
