package operate

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A sparingStore fails if it is asked for all counts, or for more than one whole message.
type sparingStore struct{ *memtest.Store }

func (sparingStore) Consumers(context.Context) ([]yekbar.ConsumerStatus, error) {
	return nil, errors.New("all held messages were counted")
}

func (s sparingStore) Held(ctx context.Context, f yekbar.HeldFilter) iter.Seq2[*yekbar.HeldMessage, error] {
	if f.MessageID != "" {
		return s.Store.Held(ctx, f)
	}
	return func(yield func(*yekbar.HeldMessage, error) bool) { yield(nil, errors.New("payloads were listed")) }
}

// withSparingStore fills a shop in virtual time, and checks it through a sparingStore.
func withSparingStore(t *testing.T, fill, check func(*shop)) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		fill(s)

		var err error
		s.Operator, err = New(sparingStore{s.mem})
		must.Succeed(s.t, err)
		check(s)
	})
}

// holdMany holds n messages like h. Their IDs are that of h with a number.
func (s *shop) holdMany(n int, h yekbar.HeldMessage) {
	s.t.Helper()
	for i, prefix := 0, h.MessageID; i < n; i++ {
		h.MessageID = fmt.Sprint(prefix, i)
		_, err := s.mem.Hold(s.t.Context(), &h, storage.AnyVersion)
		must.Succeed(s.t, err)
	}
}

func deadOf(consumer, id, reason string, errors ...string) yekbar.HeldMessage {
	return yekbar.HeldMessage{Consumer: consumer, MessageID: id, State: yekbar.StateDead, Reason: reason, Errors: errors}
}

func parkedOf(consumer, id, reason string) yekbar.HeldMessage {
	return yekbar.HeldMessage{Consumer: consumer, MessageID: id, State: yekbar.StateParked, Reason: reason}
}

func TestSummary(t *testing.T) {
	withSparingStore(t, func(s *shop) {
		<-time.After(time.Minute)
		s.holdMany(mostParked, parkedOf("c", "p-", yekbar.ReasonDelayed))
		s.holdMany(300, deadOf("charge", "failed-", yekbar.ReasonAttempts))
		s.holdMany(1, deadOf("charge", "unknown-", yekbar.ReasonUnknown))
		s.holdMany(2, parkedOf("mail", "m-", yekbar.ReasonPlanned)) // no worker has registered it
		<-time.After(time.Minute)
	}, func(s *shop) {
		sum, err := s.Summary(s.t.Context())
		must.Succeed(s.t, err)
		age := func(at time.Time) time.Duration { return min(sum.Now.Sub(at), time.Hour) }
		var got []string
		for _, c := range sum.Consumers {
			got = append(got, fmt.Sprint(c.Name, " ", c.Effect, c.Parked, c.MoreParked, age(c.OldestParked.Time), c.Dead, c.MoreDead, age(c.OldestDead), c.Unknown, age(c.OldestUnknown)))
		}
		want := []string{"c false 10000 true 2m0s 1 false 2m0s 0 1h0m0s", "charge true 0 false 1h0m0s 302 false 2m0s 2 2m0s", "mail true 2 false 1m0s 0 false 1h0m0s 0 1h0m0s"}
		if !slices.Equal(got, want) {
			s.t.Errorf("got  %q\nwant %q", got, want)
		}
	})
}

// A group is what a choice with its reason and cause selects, also if patterns overlap.
func TestFailuresAreWhatTheirCauseChooses(t *testing.T) {
	withSparingStore(t, func(s *shop) {
		s.holdMany(3, deadOf("c", "a-", yekbar.ReasonAttempts, "an earlier error", `order 1: no article "B7" here`))
		s.holdMany(1, deadOf("c", `"b"-`, yekbar.ReasonAttempts, `yekbar: consumer "c": message "\"b\"-0": order 2: no article 'a b' here`))
		s.holdMany(3, deadOf("c", "c-", yekbar.ReasonAttempts, `no article "B7" is here`))
		s.holdMany(2, deadOf("c", "d-", yekbar.ReasonPermanent, `no article "B7" here`))
		s.holdMany(mostFailures[yekbar.StateParked], parkedOf("c", "p-", yekbar.ReasonReplayed))
	}, func(s *shop) {
		ctx := s.t.Context()
		f, err := s.Failures(ctx, yekbar.StateDead, "c", 0)
		must.Succeed(s.t, err)
		causes, err := s.Causes(ctx, "c")
		must.Succeed(s.t, err)
		if len(f.Groups) != 4 || len(causes.Causes) != 4 || len(f.Cut) != 0 {
			s.t.Fatalf("%d groups, %d causes, cut: %q; want 4, 4 and none", len(f.Groups), len(causes.Causes), f.Cut)
		}
		if g := f.Groups[0]; g.Pattern != "order …: no article … here" || len(g.Messages) != 4 || g.Messages[0].Error != "order 2: no article 'a b' here" {
			s.t.Errorf("the largest group is %+v", g)
		}
		for i, g := range f.Groups {
			list, err := s.List(ctx, yekbar.StateDead, ListFilter{Consumer: g.Consumer, HeldAs: g.HeldAs, Cause: g.Cause, Limit: 100})
			must.Succeed(s.t, err)
			if !slices.EqualFunc(list.Messages, g.Messages, func(h Held, m Failure) bool { return h.MessageID == m.MessageID }) {
				s.t.Errorf("the group %+v chooses %+v", g, list.Messages)
			}
			if c := causes.Causes[i]; c.Cause != g.Cause || c.Messages != len(g.Messages) || c.Example != g.Messages[0].MessageID {
				s.t.Errorf("the group %+v is the cause %+v", g, c)
			}
		}

		f, err = s.Failures(ctx, yekbar.StateParked, "", 0)
		must.Succeed(s.t, err)
		if len(f.Groups) != 1 || f.Groups[0].HeldAs != yekbar.ReasonReplayed || f.Groups[0].Messages[0].Due.IsZero() || !slices.Equal(f.Cut, []string{"c"}) {
			s.t.Errorf("parked: %d groups, cut: %q; want only the newest messages, and that c is cut", len(f.Groups), f.Cut)
		}
		f, err = s.Failures(ctx, Discarded, "", 0)
		must.Succeed(s.t, err)
		if len(f.Groups) != 1 || f.Groups[0].Messages[0].MessageID != "discarded" || f.Groups[0].HeldAs != yekbar.ReasonAttempts {
			s.t.Errorf("discarded: %+v", f.Groups)
		}
		if _, err := s.Failures(ctx, yekbar.StateDead, "d", 0); !errors.Is(err, ErrNotFound) {
			s.t.Errorf("an unknown consumer: %v", err)
		}
		if _, err := s.Failures(ctx, yekbar.StateApplied, "", 0); !errors.Is(err, ErrRefused) {
			s.t.Errorf("a wrong state: %v", err)
		}
	})
}

// Thousands of newer effects hide no effect that needs a person.
func TestBoundedEffects(t *testing.T) {
	withSparingStore(t, func(s *shop) {
		s.holdMany(1, parkedOf("charge", "begun-", yekbar.ReasonPlanned))
		_, _, err := s.mem.BeginCall(s.t.Context(), "charge", "begun-0", storage.AnyVersion, 0)
		must.Succeed(s.t, err)
		s.holdMany(mostEffects+1, deadOf("charge", "failed-", yekbar.ReasonAttempts))
		s.holdMany(mostEffects+1, parkedOf("charge", "waiting-", yekbar.ReasonPlanned))
	}, func(s *shop) {
		for bounded, n := range map[bool]int{true: mostEffects, false: mostEffects + 1} {
			list, err := s.Effects(s.t.Context(), EffectFilter{Limit: 50, Bounded: bounded})
			must.Succeed(s.t, err)
			more := map[EffectState]bool{}
			if bounded {
				more[EffectFailed], more[EffectWaiting] = true, true
			}
			if !maps.Equal(list.Counts, map[EffectState]int{EffectUnknown: 1, EffectFailed: n, EffectBegun: 1, EffectWaiting: n}) || !maps.Equal(list.More, more) || list.Effects[0].MessageID != "unknown" {
				s.t.Errorf("bounded %v: counts %v, more %v, first %q", bounded, list.Counts, list.More, list.Effects[0].MessageID)
			}
		}
		found := 0
		for f := (EffectFilter{State: EffectWaiting, Limit: mostEffects, Bounded: true}); found == 0 || f.After != 0; {
			list, err := s.Effects(s.t.Context(), f)
			must.Succeed(s.t, err)
			found, f.After = found+len(list.Effects), list.Next
			if len(list.Effects) == 0 {
				break
			}
		}
		if found != mostEffects+1 {
			s.t.Errorf("the pages have %d waiting effects, want %d", found, mostEffects+1)
		}
	})
}

// The messages that wait for one are found behind thousands of newer ones.
func TestNeighboursOfAKey(t *testing.T) {
	ofKey := func(h yekbar.HeldMessage, ordered bool) yekbar.HeldMessage {
		h.Message.OrderingKey, h.Ordered = "k", ordered
		return h
	}
	for others, note := range map[int]string{10: "its ordering key has 1 earlier message that is parked or dead", scanLimit: "its ordering key has at least 1 earlier message that is parked or dead"} {
		withSparingStore(t, func(s *shop) {
			s.holdMany(2, ofKey(deadOf("c", "d-", yekbar.ReasonAttempts), false))
			s.holdMany(3, ofKey(parkedOf("c", "behind-", yekbar.ReasonBehindKey), true))
			s.holdMany(others, parkedOf("c", "other-", yekbar.ReasonDelayed))
			s.holdMany(1, ofKey(parkedOf("c", "last-", yekbar.ReasonBehindKey), true))
		}, func(s *shop) {
			d, err := s.Show(s.t.Context(), "", "c", "d-1", Related{Order: true})
			must.Succeed(s.t, err)
			if d.Earlier != 1 || d.Later != 4 || d.OrderNotes[0] != note {
				s.t.Errorf("%d earlier and %d later ones, want 1 and 4; notes: %q", d.Earlier, d.Later, d.OrderNotes)
			}
		})
	}
}
