package coretest

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

var errForeign = yekbar.Permanent(errors.New("it lives elsewhere"))

// onlyHere reads the tenant from the payload.
var onlyHere = yekbar.Config{
	Ignore: func(m *yekbar.Message) bool { return len(m.Payload) == 0 },
	Retry:  yekbar.Backoff{Tries: 1},
	CheckTenant: func(_ context.Context, m *yekbar.Message) error {
		switch string(m.Payload) {
		case "here":
			return nil
		case "outage":
			return yekbar.ErrUnavailable
		case "panic":
			panic("no directory")
		}
		return errForeign
	},
}

// A claimOnlyStore runs no statement, and writes the claims.
type claimOnlyStore struct{ *memtest.Store }

func (s claimOnlyStore) AttemptStatements(ctx context.Context, claims []yekbar.Claim, _ [][]yekbar.Statement) ([]yekbar.Claimed, error) {
	return s.Attempt(ctx, claims, func(context.Context, *memstore.Tx, []int) error { return nil })
}

func TestNoHandlerGetsAForeignTenant(t *testing.T) {
	handle := func(_ context.Context, _ *memstore.Tx, ms []*yekbar.Message) error {
		if i := slices.IndexFunc(ms, func(m *yekbar.Message) bool { return string(m.Payload) != "here" }); i >= 0 {
			t.Errorf("a handler got %q", ms[i].Payload)
		}
		return nil
	}
	s := claimOnlyStore{memtest.New()}
	for _, c := range []*yekbar.Consumer[*memstore.Tx]{
		must.Get(yekbar.NewBatchConsumer("batch", s, handle, onlyHere)),
		must.Get(yekbar.NewConsumer("each", s, func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			return handle(ctx, tx, []*yekbar.Message{m})
		}, onlyHere)),
		must.Get(yekbar.NewStatementConsumer("statements", s, func(ctx context.Context, m *yekbar.Message) ([]yekbar.Statement, error) {
			return nil, handle(ctx, nil, []*yekbar.Message{m})
		}, onlyHere)),
	} {
		t.Run(c.Name(), func(t *testing.T) {
			ctx, foreign := t.Context(), withPayload("2", "there")
			got := c.ProcessBatch(ctx, []*yekbar.Message{withPayload("1", "here"), foreign, withPayload("3", "panic"), withPayload("4", "here"), withPayload("5", "")})
			if got[0].Outcome != yekbar.Applied || !yekbar.IsPermanent(got[1].Err) || !errors.As(got[2].Err, new(*yekbar.PanicError)) || got[3].Outcome != yekbar.Applied || !got[4].Ignored {
				t.Errorf("the batch has the results %+v", got)
			}
			if _, err := c.Process(ctx, withPayload("6", "outage")); err == nil || yekbar.CountsAsAttempt(err) {
				t.Errorf("during an outage the error is %v", err)
			}
			own := s.InTx(ctx, func(ctx context.Context, tx *memstore.Tx) error {
				_, err := c.ClaimTx(ctx, tx, foreign)
				return err
			})
			if !errors.Is(own, errForeign) || must.Get(c.Look(ctx, foreign)) {
				t.Errorf("ClaimTx returned %v, or the foreign message has a claim", own)
			}
			replayed := &yekbar.HeldMessage{Consumer: c.Name(), MessageID: foreign.ID, Message: *foreign, State: yekbar.StateParked}
			must.Get(s.Hold(ctx, replayed, storage.AnyVersion))
			if _, err := c.ProcessHeld(ctx, replayed); !errors.Is(err, errForeign) {
				t.Errorf("ProcessHeld returned %v", err)
			}
		})
	}
}
