package adopt

import (
	"context"
	"errors"
	"iter"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func rowsOf(rows ...Row) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		for _, r := range rows {
			if !yield(r, nil) {
				return
			}
		}
	}
}

func TestRowsBecomeClaims(t *testing.T) {
	s := memtest.New()
	ctx := t.Context()
	if _, err := s.Hold(ctx, &yekbar.HeldMessage{Consumer: "c", MessageID: "dead", State: yekbar.StateDead, Reason: yekbar.ReasonPermanent}, storage.AnyVersion); err != nil {
		t.Fatal(err)
	}
	watermark := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	rows := []Row{
		{ID: "a", At: watermark.Add(time.Hour)}, {ID: "b"}, {ID: "a"}, {Source: "/shop", ID: "a"},
		{ID: ""}, {ID: "x\x00"}, {ID: "\xff"}, {ID: "old", At: watermark.Add(-time.Second)}, {ID: "dead"}, {ID: "c d"},
	}
	var timed []TimedClaim
	c := Config[*memstore.Tx]{Consumer: "c", Batch: 3, Watermark: watermark, SetTimes: func(_ context.Context, _ *memstore.Tx, _ string, claims []TimedClaim) error {
		timed = append(timed, claims...)
		return nil
	}}
	r, err := Run(ctx, s, rowsOf(rows...), c)
	if err != nil || r.Read != 10 || r.New != 4 || r.Old != 1 || r.RefusedRows() != 5 {
		t.Fatalf("%+v, %v", r, err)
	}
	if len(timed) != 1 || timed[0].MessageID != "a" || !timed[0].At.Equal(watermark.Add(time.Hour)) {
		t.Errorf("times of the claims: %v", timed)
	}
	for _, id := range []string{"a", "b", "/shop a", " c d"} {
		if got, err := s.Claim(ctx, "c", id); err != nil || got.State != yekbar.StateApplied {
			t.Errorf("claim %q: %+v, %v", id, got, err)
		}
	}
	again, err := Run(ctx, s, rowsOf(rows...), c)
	if err != nil || again.New != 0 || again.Old != 5 || again.RefusedRows() != 5 {
		t.Errorf("again: %+v, %v", again, err)
	}
}

// After an error, the import can be repeated.
func TestImportCanBeRepeated(t *testing.T) {
	s := memtest.New()
	broken := errors.New("broken")
	rows := func(yield func(Row, error) bool) {
		for _, id := range []string{"1", "2", "3"} {
			if !yield(Row{ID: id}, nil) {
				return
			}
		}
		yield(Row{}, broken)
	}
	c := Config[*memstore.Tx]{Consumer: "c", Batch: 2}
	r, err := Run(t.Context(), s, rows, c)
	if !errors.Is(err, broken) || r.New != 2 {
		t.Fatalf("%+v, %v", r, err)
	}
	r, err = Run(t.Context(), s, rowsOf(Row{ID: "1"}, Row{ID: "2"}, Row{ID: "3"}), c)
	if err != nil || r.New != 1 || r.Old != 2 {
		t.Errorf("%+v, %v", r, err)
	}
}

// strict checks that the claims given to Attempt are sorted, without duplicates.
type strict struct {
	*memtest.Store
	t *testing.T
}

func (s *strict) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	for i := 1; i < len(cs); i++ {
		if cs[i-1].MessageID >= cs[i].MessageID {
			s.t.Errorf("claims %q and %q: not sorted, or one twice", cs[i-1].MessageID, cs[i].MessageID)
		}
	}
	return s.Store.Attempt(ctx, cs, fn)
}

func TestClaimsAreSortedWithoutDuplicates(t *testing.T) {
	s := &strict{memtest.New(), t}
	rows := rowsOf(Row{ID: "b"}, Row{ID: "a"}, Row{ID: "b"}, Row{ID: "c"}, Row{ID: "a"})
	r, err := Run(t.Context(), s, rows, Config[*memstore.Tx]{Consumer: "c", Batch: 10})
	if err != nil || r.New != 3 || r.Old != 2 {
		t.Errorf("%+v, %v", r, err)
	}
}

// flaky fails the first attempt before it takes effect, and the second one after
// that.
type flaky struct {
	*memtest.Store
	calls int
}

func (f *flaky) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	f.calls++
	switch f.calls {
	case 1:
		return nil, yekbar.ErrTransient
	case 2:
		_, err := f.Store.Attempt(ctx, cs, fn)
		return nil, errors.Join(err, yekbar.ErrCommitUnknown)
	}
	return f.Store.Attempt(ctx, cs, fn)
}

func TestImportTriesAgain(t *testing.T) {
	s := &flaky{Store: memtest.New()}
	r, err := Run(t.Context(), s, rowsOf(Row{ID: "1"}), Config[*memstore.Tx]{Consumer: "c", Batch: 2})
	if err != nil || s.calls != 3 || r.New+r.Old != 1 || s.Claims() != 1 {
		t.Errorf("%d calls, %+v, %v", s.calls, r, err)
	}
}
