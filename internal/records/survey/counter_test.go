package survey_test

import (
	"context"
	"fmt"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/records/survey"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A lab has a Counter that reads 10 rows at once.
type lab struct {
	*testing.T
	*survey.Counter
	store *memtest.Store
}

func newLab(t *testing.T, wrap func(*memtest.Store) storage.Backend) lab {
	store := memtest.New()
	l := lab{t, survey.NewCounter(wrap(store), "shop"), store}
	l.SetLimit(10)
	return l
}

func plain(s *memtest.Store) storage.Backend { return s }

func (l lab) hold(n int, state yekbar.State, reason string, delay time.Duration) {
	for i := range n {
		h := &yekbar.HeldMessage{Consumer: "shop", MessageID: fmt.Sprint(reason, i), State: state, Reason: reason, Delay: delay}
		if _, err := l.store.Hold(l.Context(), h, storage.AnyVersion); err != nil {
			l.Fatal(err)
		}
	}
}

func (l lab) discard(id string) {
	if err := l.store.Discard(l.Context(), "shop", id, storage.AnyVersion, yekbar.Actor{Name: "ada", Reason: "a test"}); err != nil {
		l.Fatal(err)
	}
}

// count counts several times, and returns the last result.
func (l lab) count(times int) (n survey.Counts) {
	for range times {
		var err error
		if n, err = l.Count(l.Context()); err != nil {
			l.Fatal(err)
		}
	}
	return n
}

// A blindStore has only the sample: the wrong twin of the walk.
type blindStore struct{ *memtest.Store }

func (blindStore) Heads(context.Context, storage.HeadFilter) iter.Seq2[*storage.Head, error] {
	return func(func(*storage.Head, error) bool) {}
}

func TestTheWalkFindsWhatTheSampleHides(t *testing.T) {
	for walks, wrap := range map[bool]func(*memtest.Store) storage.Backend{true: plain, false: func(s *memtest.Store) storage.Backend { return blindStore{s} }} {
		synctest.Test(t, func(t *testing.T) {
			l, old := newLab(t, wrap), time.Now()
			l.hold(1, yekbar.StateParked, yekbar.ReasonPlanned, 24*time.Hour)
			time.Sleep(2 * time.Hour) //nolint:forbidigo // virtual time
			l.hold(20, yekbar.StateDead, yekbar.ReasonAttempts, 0)
			l.hold(1, yekbar.StateDead, yekbar.ReasonUnknown, 0)
			l.hold(25, yekbar.StateParked, yekbar.ReasonDelayed, time.Second)
			l.count(4)
			for range 10 { // the figures stay through the following walks
				n := l.count(1)
				right := n.OldestParked.Equal(old) && n.Reasons[yekbar.ReasonUnknown] == 1 && n.Reasons[yekbar.ReasonAttempts] == 20 && n.Reasons[yekbar.ReasonDelayed] == 25
				if right != walks || !n.Estimated {
					t.Fatalf("with a walk: %v; the counts are %+v", walks, n)
				}
			}
			l.discard("planned0")
			l.discard("unknown0")
			if n := l.count(1); !n.OldestParked.Equal(time.Now()) {
				t.Errorf("the oldest message is gone, but OldestParked is %v", n.OldestParked)
			}
			if n := l.count(10); n.Reasons[yekbar.ReasonUnknown] != 0 {
				t.Errorf("the unknown message is gone, but the counts are %+v", n)
			}
		})
	}
}

func TestASmallStateIsExactAndADeathShowsAtOnce(t *testing.T) {
	l := newLab(t, plain)
	l.hold(10, yekbar.StateDead, yekbar.ReasonAttempts, 0)
	if n := l.count(1); n.Estimated || n.Reasons[yekbar.ReasonAttempts] != 10 {
		t.Errorf("as many as the limit: %+v", n)
	}
	l.hold(50, yekbar.StateParked, yekbar.ReasonDelayed, 0)
	l.count(8)
	l.discard("attempts0")
	if n := l.count(1); n.Reasons[yekbar.ReasonAttempts] != 9 {
		t.Errorf("few dead among many parked: %+v", n)
	}
	l.hold(5, yekbar.StateDead, yekbar.ReasonCrash, 0)
	l.hold(1, yekbar.StateDead, yekbar.ReasonUnknown, 0)
	l.Died(yekbar.ReasonUnknown)
	for range 10 {
		if n := l.count(1); n.Reasons[yekbar.ReasonUnknown] != 1 {
			t.Fatalf("a message died behind the walk: %+v", n)
		}
	}
}
