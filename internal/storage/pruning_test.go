package storage

import (
	"testing"
	"time"
)

func TestWatermark(t *testing.T) {
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	const day = 24 * time.Hour
	p := Pruning{FirstSeen: start}
	now := start
	every := func(gap, total, retention time.Duration) {
		t.Helper()
		for range int(total / gap) {
			now = now.Add(gap)
			before := p
			p = p.Advance(now, retention)
			if !p.Watermark.IsZero() && !before.Watermark.IsZero() {
				if moved := p.Watermark.Sub(before.Watermark); moved < 0 || moved > 2*gap {
					t.Fatalf("after %v: the watermark moved by %v in %v", now.Sub(start), moved, gap)
				}
			}
			if limit := p.Limit(now); limit.After(before.Watermark) {
				t.Fatalf("after %v: claims up to %v may be deleted, but the watermark before this call was %v", now.Sub(start), limit, before.Watermark)
			}
		}
	}
	want := func(watermark, limit time.Duration) {
		t.Helper()
		for _, c := range []struct {
			name string
			got  time.Time
			want time.Duration
		}{{"watermark", p.Watermark, watermark}, {"limit", p.Limit(now), limit}} {
			if c.want < 0 && !c.got.IsZero() || c.want >= 0 && !c.got.Equal(start.Add(c.want)) {
				t.Errorf("after %v: the %s is %v after the start, want %v (negative: none)", now.Sub(start), c.name, c.got.Sub(start), c.want)
			}
		}
	}
	every(time.Minute, day, day)
	want(-1, -1) // a consumer that was first seen a day ago has no claims older than a day
	every(time.Minute, time.Hour, day)
	want(time.Hour, time.Hour-time.Minute)

	now = now.Add(10 * day) // the consumer was down
	before := p.Watermark.Sub(start)
	p = p.Advance(now, day)
	want(before+20*time.Minute, before)
	every(time.Minute, 2*time.Hour, day)
	want(before+20*time.Minute+4*time.Hour, before+20*time.Minute+4*time.Hour-2*time.Minute)

	held := p.Watermark.Sub(start)
	every(time.Minute, time.Hour, -1) // claims are kept forever
	want(held, held)
	every(time.Minute, time.Hour, 100*day) // a longer retention doesn't move the watermark back
	want(held, held)

	every(10*time.Second, 2*time.Minute, day) // with calls more often than once a minute, a published watermark still takes effect
	if limit := p.Limit(now).Sub(start); limit <= held {
		t.Errorf("with a call every ten seconds the limit stays at %v; it was %v before", limit, held)
	}
	p = p.Advance(now.Add(-time.Hour), day) // the clock went back
	if p.Watermark.Sub(start) < held {
		t.Error("the watermark went back with the clock")
	}
}

// After a rename, the consumer's claims may be deleted up to the former name's
// watermark.
func TestMergedWatermark(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2026, 1, 1, 0, minute, 0, 0, time.UTC) }
	own := Pruning{FirstSeen: at(50), CalledAt: at(55)}
	former := Pruning{FirstSeen: at(1), Watermark: at(30), CalledAt: at(40), Published: at(30), PublishedAt: at(40), Prunable: at(29)}
	if got := own.Merge(former); got != (Pruning{FirstSeen: at(1), Watermark: at(30), CalledAt: at(55)}) {
		t.Errorf("merged: %+v", got)
	}
	if got := former.Merge(own); got.Watermark != at(30) || got.FirstSeen != at(1) || got.CalledAt != at(55) || got.Prunable != at(29) {
		t.Errorf("merged: %+v", got)
	}
	if got := own.Merge(Pruning{}); got != own {
		t.Errorf("merged with nothing: %+v", got)
	}
}
