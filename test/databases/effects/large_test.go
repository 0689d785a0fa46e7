package effects_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
)

// large is more than MariaDB takes in a statement by default.
const large = 17 << 20

// The change that follows gets the whole answer, also if the database can't store it.
func TestALargeAnswerIsNoFailure(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, s *site) {
		var calls, got atomic.Int32
		p := s.start(nil, effect.Config{})
		var err error
		p.charges, err = effect.New(effectName, p.store, func(context.Context, *effect.Call) ([]byte, error) {
			calls.Add(1)
			return make([]byte, large), nil
		}, func(_ context.Context, _ tx, _ *effect.Call, answer []byte) error {
			got.Store(int32(len(answer)))
			return nil
		}, effect.Config{Consumer: yekbar.Config{Timeout: patience, Logger: slog.New(slog.DiscardHandler)}})
		if err != nil {
			t.Fatal(err)
		}
		p.place("o1", nil)
		operator := whole.Backend(p.store)
		p.runUntil("the charge is applied, or has failed", func() bool {
			h := p.held("o1")
			return h.State == "" || len(h.Errors) > 0
		})
		claim, err := operator.Claim(t.Context(), effectName, "o1")
		if claim.State != yekbar.StateApplied || calls.Load() != 1 || got.Load() != large || err != nil {
			t.Errorf("the charge is %q after %d calls, and its change got %d bytes: %q, %v", claim.State, calls.Load(), got.Load(), p.held("o1").Errors, err)
		}
		if s.Driver != "mysql" && len(claim.Result) != large {
			t.Errorf("the claim has %d bytes of the answer", len(claim.Result))
		}
	})
}

// An effect that the database can't store fails its transaction, and names the limit.
func TestALargeEffectIsPlannedOrRefused(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, s *site) {
		p := s.start(nil, effect.Config{})
		err := p.inTx(func(ctx context.Context, tx tx) error {
			return p.charges.Plan(ctx, tx, &yekbar.Message{ID: "o1", Payload: make([]byte, large)})
		})
		refused := s.Driver == "mysql" && errors.Is(err, yekbar.ErrTooLarge) && strings.Contains(err.Error(), "max_allowed_packet")
		if stored := len(p.held("o1").Message.Payload); !refused && (err != nil || stored != large) {
			t.Errorf("%d bytes are stored: %v", stored, err)
		}
	})
}
