package storetest

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

func heldChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "held messages are returned unchanged", run: heldWhole[Tx]},
		{name: "a held message may have any time", run: heldTimes[Tx]},
		{name: "held messages are listed newest first, in pages", run: heldPages[Tx], single: true},
	}
}

// heldContents are messages that a careless store changes.
// heldContents returns messages that a careless store would change.
func heldContents() []*yekbar.HeldMessage {
	all := make([]byte, 256)
	for i := range all {
		all[i] = byte(i)
	}
	raw := held(messageids.Held(all), yekbar.StateDead, yekbar.ReasonUndecodable)
	raw.Message = yekbar.Message{}
	raw.Raw = all
	raw.Fingerprint = nil
	raw.Attempts = 0
	raw.Errors = nil
	odd := held("odd", yekbar.StateDead, yekbar.ReasonIdentity)
	odd.Message = yekbar.Message{
		ID: "a\x00b\xff", Source: "\xfe", Type: "t\x00", Subject: "\u00e9", Time: time.Unix(1, 999_999_999), Topic: "x\x00", OrderingKey: "\xff",
		Header:  yekbar.Header{{Name: "b", Value: all}, {Name: "a", Value: nil}, {Name: "b", Value: []byte("<&>")}, {Name: "\xff\x00", Value: []byte{}}, {Name: "", Value: []byte("x")}},
		Payload: bytes.Repeat(all, 1000),
	}
	odd.Errors = []string{"an error with NUL \x00 and bytes \xff\xfe, as a handler may return it", ""}
	odd.Ordered = true
	empty := held("empty", yekbar.StateDead, yekbar.ReasonPermanent)
	empty.Message.Payload = []byte{}
	empty.Raw = []byte{}
	none := &yekbar.HeldMessage{Consumer: suite, MessageID: "none", State: yekbar.StateDead, Reason: yekbar.ReasonPermanent}
	prefixed := held("prefixed", yekbar.StateParked, yekbar.ReasonDelayed)
	prefixed.Message.Topic, prefixed.Message.Time = "base64:AAE=", time.Date(2026, 3, 1, 12, 0, 0, 1, time.FixedZone("", 3600))
	return []*yekbar.HeldMessage{raw, odd, empty, none, prefixed}
}

func heldWhole[Tx any](e *env[Tx]) {
	all := heldContents()
	for _, h := range all {
		e.wantHold(h)
	}
	for _, h := range all {
		e.wantWhole(e.one(h.MessageID), h)
	}
}

// oddTimes returns times that producers send by mistake, such as milliseconds
// that were taken for seconds.
func oddTimes() map[string]time.Time {
	return map[string]time.Time{
		"far":    time.Unix(time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC).UnixMilli(), 0),
		"before": time.Date(-1, 1, 1, 0, 0, 0, 0, time.UTC),
		"zone":   time.Date(2026, 12, 1, 0, 0, 0, 0, time.FixedZone("", 3*3600+25*60+44)),
	}
}

// wantTime checks that a time came back. A time that RFC 3339 can't express may
// be missing.
func (e *env[Tx]) wantTime(id string, got, want time.Time) {
	e.Helper()
	if inexpressible := want.Year() < 0 || want.Year() > 9999; !got.Equal(want) && (!inexpressible || !got.IsZero()) {
		e.Errorf("message %q came back with the time %v, want %v", id, got, want)
	}
}

func heldTimes[Tx any](e *env[Tx]) {
	times := oddTimes()
	for id, at := range times {
		e.park(id, 0, func(h *yekbar.HeldMessage) { h.Message.Time = at })
	}
	for _, h := range e.list(yekbar.HeldFilter{}) {
		e.wantTime(h.MessageID, h.Message.Time, times[h.MessageID])
	}
	e.later(time.Minute)
	taken := e.take(10, time.Hour)
	if len(taken) != len(times) {
		e.Errorf("TakeDue returned %d messages, want %d", len(taken), len(times))
	}
	for _, h := range taken {
		e.wantTime(h.MessageID, h.Message.Time, times[h.MessageID])
	}
}

func heldPages[Tx any](e *env[Tx]) {
	s := e.backend
	ids := numbered("m", 7)
	for i, id := range ids {
		switch {
		case i%2 == 0:
			e.bury(id)
		default:
			e.park(id, time.Hour)
		}
	}
	e.bury("others", func(h *yekbar.HeldMessage) { h.Consumer = "other" })
	e.park(ids[1], 0) // a message that is parked again keeps its place
	newest := slices.Clone(ids)
	slices.Reverse(newest)
	for _, c := range []struct {
		what string
		f    yekbar.HeldFilter
		want []string
	}{
		{"all", yekbar.HeldFilter{}, append([]string{"others"}, newest...)},
		{"of the consumer", yekbar.HeldFilter{Consumer: suite}, newest},
		{"two", yekbar.HeldFilter{Consumer: suite, Limit: 2}, newest[:2]},
		{"dead", yekbar.HeldFilter{Consumer: suite, State: yekbar.StateDead}, []string{ids[6], ids[4], ids[2], ids[0]}},
		{"delayed", yekbar.HeldFilter{Consumer: suite, Reason: yekbar.ReasonDelayed}, []string{ids[5], ids[3], ids[1]}},
		{"parked for a permanent error", yekbar.HeldFilter{State: yekbar.StateParked, Reason: yekbar.ReasonPermanent}, []string{}},
		{"one ID", yekbar.HeldFilter{MessageID: ids[3]}, []string{ids[3]}},
		{"of nobody", yekbar.HeldFilter{Consumer: "nobody"}, []string{}},
	} {
		got := []string{}
		for _, h := range e.list(c.f) {
			got = append(got, h.MessageID)
		}
		if !slices.Equal(got, c.want) {
			e.Errorf("OperatorStore.Held (%s) returned %q, want %q", c.what, got, c.want)
		}
	}
	got := []string{}
	f := yekbar.HeldFilter{Consumer: suite, Limit: 3}
	for range len(ids) {
		page := e.list(f)
		for _, h := range page {
			got = append(got, h.MessageID)
			f.After = h.Position
		}
		if len(page) < f.Limit {
			break
		}
	}
	if !slices.Equal(got, newest) {
		e.Errorf("OperatorStore.Held, in pages of three, returned %q, want %q", got, newest)
	}
	for h, err := range s.Held(e.ctx, yekbar.HeldFilter{}) { // the caller may stop early
		if err != nil || h.MessageID != "others" {
			e.Errorf("the first message that OperatorStore.Held returned is %+v, with error %v; want the newest, \"others\"", h, err)
		}
		break
	}
	e.wantHeld(len(ids) + 1)
	gone, cancel := context.WithCancel(e.ctx)
	cancel()
	for h, err := range s.Held(gone, yekbar.HeldFilter{}) {
		if err != nil {
			return
		}
		e.Errorf("OperatorStore.Held with a context that had ended returned message %q, want an error", h.MessageID)
	}
	e.Error("OperatorStore.Held with a context that had ended returned neither a message nor an error: it looks as if nothing were held")
}
