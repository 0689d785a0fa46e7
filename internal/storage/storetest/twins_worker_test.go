package storetest_test

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// taking is the right store with another TakeDue.
type taking struct {
	*right
	take func(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error)
}

func (s taking) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	return s.take(ctx, consumer, limit, lease)
}

func takes(wrong func(r *right, ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error)) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] {
		return taking{r, func(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
			return wrong(r, ctx, consumer, limit, lease)
		}}
	}
}

// listing is the right store with another Held.
type listing struct {
	*right
	change func(f *yekbar.HeldFilter, hs []*yekbar.HeldMessage) []*yekbar.HeldMessage
}

func (s listing) Held(ctx context.Context, f yekbar.HeldFilter) iter.Seq2[*yekbar.HeldMessage, error] {
	s.change(&f, nil)
	var hs []*yekbar.HeldMessage
	for h, err := range s.right.Held(ctx, f) {
		if err != nil {
			return func(yield func(*yekbar.HeldMessage, error) bool) { yield(nil, err) }
		}
		hs = append(hs, h)
	}
	return func(yield func(*yekbar.HeldMessage, error) bool) {
		for _, h := range s.change(&f, hs) {
			if !yield(h, nil) {
				return
			}
		}
	}
}

func lists(change func(f *yekbar.HeldFilter, hs []*yekbar.HeldMessage) []*yekbar.HeldMessage) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] { return listing{r, change} }
}

const (
	leases  = "TakeDue leases due messages, the earliest first"
	whole   = "TakeDue returns messages unchanged"
	several = "simultaneous calls of TakeDue return each message once"
	inOrder = "an ordered message waits for the earlier ones of its key"
	keys    = "ordering keys are compared byte for byte, at any length"
	behind  = "many messages that wait for their key hold up no others, and follow in order"
	pages   = "held messages are listed newest first, in pages"
)

var dueTwins = []twin{
	{"returns messages that are not due", []string{leases, inOrder},
		takes(func(r *right, ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
			var hs []*yekbar.HeldMessage
			for h, err := range r.Held(ctx, yekbar.HeldFilter{Consumer: consumer, State: yekbar.StateParked, Limit: limit}) {
				if err != nil {
					return nil, err
				}
				hs = append(hs, h)
			}
			return hs, nil
		})},
	{"returns due messages without leasing them", []string{leases, several, inOrder},
		takes(func(r *right, ctx context.Context, consumer string, limit int, _ time.Duration) ([]*yekbar.HeldMessage, error) {
			return r.TakeDue(ctx, consumer, limit, 0)
		})},
	{"returns the newest due messages first", []string{leases},
		takes(func(r *right, ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
			hs, err := r.TakeDue(ctx, consumer, limit, lease)
			slices.Reverse(hs)
			return hs, err
		})},
	{"gives up when many messages wait", []string{behind},
		takes(func(r *right, ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
			waiting := 0
			for h, err := range r.Held(ctx, yekbar.HeldFilter{Consumer: consumer}) {
				if err == nil && h.Ordered {
					waiting++
				}
			}
			if waiting > 64 {
				return nil, nil
			}
			return r.TakeDue(ctx, consumer, limit, lease)
		})},
	{"returns messages without their headers", []string{whole},
		takes(func(r *right, ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
			hs, err := r.TakeDue(ctx, consumer, limit, lease)
			for _, h := range hs {
				h.Message.Header = nil
			}
			return hs, err
		})},
	{"forgets that a message's order must be kept", []string{inOrder, keys, whole},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			h.Ordered = false
			return r.Hold(ctx, &h, version)
		})},
	{"shortens ordering keys and ignores their case", []string{keys},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			k := h.Message.OrderingKey
			h.Message.OrderingKey = strings.ToLower(strings.TrimSpace(k[:min(len(k), 255)]))
			return r.Hold(ctx, &h, version)
		})},
	{"moves a message that is parked again behind the others", []string{inOrder, pages},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			if c, err := r.Claim(ctx, h.Consumer, h.MessageID); err == nil && c.State == yekbar.StateParked {
				if err := r.Forget(ctx, h.Consumer, h.MessageID, yekbar.Actor{Name: "twin", Reason: "wrong"}); err != nil {
					return false, err
				}
			}
			return r.Hold(ctx, &h, version)
		})},
}

var heldTwins = []twin{
	{"can't read a year with five digits", []string{"a held message may have any time"},
		takes(func(r *right, ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
			hs, err := r.TakeDue(ctx, consumer, limit, lease)
			for _, h := range hs {
				if h.Message.Time.Year() > 9999 {
					return nil, errors.New("no such year")
				}
			}
			return hs, err
		})},
	{"returns an empty payload as nil", []string{"held messages are returned unchanged"},
		lists(func(_ *yekbar.HeldFilter, hs []*yekbar.HeldMessage) []*yekbar.HeldMessage {
			for _, h := range hs {
				if len(h.Message.Payload) == 0 {
					h.Message.Payload = nil
				}
			}
			return hs
		})},
	{"sorts headers", []string{"held messages are returned unchanged"},
		lists(func(_ *yekbar.HeldFilter, hs []*yekbar.HeldMessage) []*yekbar.HeldMessage {
			for _, h := range hs {
				slices.SortFunc(h.Message.Header, func(a, b yekbar.HeaderField) int { return strings.Compare(a.Name, b.Name) })
			}
			return hs
		})},
	{"lists the oldest first", []string{pages},
		lists(func(_ *yekbar.HeldFilter, hs []*yekbar.HeldMessage) []*yekbar.HeldMessage {
			slices.Reverse(hs)
			return hs
		})},
	{"hides the error that ended a list", []string{pages},
		func(r *right, _ *instance) yekbar.Store[tx] { return silent{r} }},
	{"returns the first page again and again", []string{pages},
		lists(func(f *yekbar.HeldFilter, hs []*yekbar.HeldMessage) []*yekbar.HeldMessage {
			f.After = 0
			return hs
		})},
}

// silent is the right store, but its Held hides errors.
type silent struct{ *right }

func (s silent) Held(ctx context.Context, f yekbar.HeldFilter) iter.Seq2[*yekbar.HeldMessage, error] {
	return func(yield func(*yekbar.HeldMessage, error) bool) {
		for h, err := range s.right.Held(ctx, f) {
			if err != nil || !yield(h, nil) {
				return
			}
		}
	}
}

// counting is the right store with other counts of attempts. A nil field keeps the
// right count.
type counting struct {
	*right
	fail  func(got storage.Attempts) storage.Attempts
	start func(got storage.Attempts) storage.Attempts
	clear func() error
}

func (s counting) AddFailure(ctx context.Context, consumer, messageID, failure string) (storage.Attempts, error) {
	got, err := s.right.AddFailure(ctx, consumer, messageID, failure)
	if err == nil && s.fail != nil {
		got = s.fail(got)
	}
	return got, err
}

func (s counting) Start(ctx context.Context, consumer, messageID string, within time.Duration) (storage.Attempts, error) {
	got, err := s.right.Start(ctx, consumer, messageID, within)
	if err == nil && s.start != nil {
		got = s.start(got)
	}
	return got, err
}

func (s counting) ClearAttempts(ctx context.Context, consumer, messageID string) error {
	if s.clear != nil {
		return s.clear()
	}
	return s.right.ClearAttempts(ctx, consumer, messageID)
}

const (
	counted = "failures are counted until they are cleared"
	crashes = "a start without an end counts as a crash"
	atOnce  = "simultaneous failures are all counted, and of simultaneous starts one begins"
)

var countTwins = []twin{
	{"counts each failure as the first one", []string{counted, atOnce},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return counting{right: r, fail: func(got storage.Attempts) storage.Attempts { got.Failed = 1; return got }}
		}},
	{"never clears attempts", []string{counted, crashes},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return counting{right: r, clear: func() error { return nil }}
		}},
	{"counts an attempt that runs in another worker as a crash", []string{crashes, atOnce},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return counting{right: r, start: func(got storage.Attempts) storage.Attempts {
				if got.Running {
					got.Running = false
					got.Crashed++
				}
				return got
			}}
		}},
	{"counts no crashes", []string{crashes, atOnce},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return counting{right: r, start: func(got storage.Attempts) storage.Attempts { got.Crashed = 0; return got }}
		}},
	{"keeps the counted attempts of a held message", []string{"Hold deletes the message's counted attempts"},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			ok, err := r.Hold(ctx, &h, version)
			if err == nil {
				_, err = r.AddFailure(ctx, h.Consumer, h.MessageID, "one")
			}
			return ok, err
		})},
}
