package storetest_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// replaying is the right store with changes to its bulk replay. Each field may be nil.
type replaying struct {
	*right
	replay   func(ctx context.Context, b *storage.BulkReplay)
	alsoStop func(h *yekbar.HeldMessage) bool // chooses more parked messages for StopReplay
	progress func(*storage.ReplayProgress)
}

func (s replaying) ReplayMany(ctx context.Context, b storage.BulkReplay, by yekbar.Actor) ([]string, error) {
	if s.replay != nil {
		s.replay(ctx, &b)
	}
	return s.right.ReplayMany(ctx, b, by)
}

func (s replaying) StopReplay(ctx context.Context, batch string, ids []string, by yekbar.Actor) ([]string, error) {
	stopped, err := s.right.StopReplay(ctx, batch, ids, by)
	for h, err := range s.Held(ctx, yekbar.HeldFilter{State: yekbar.StateParked}) {
		if err == nil && s.alsoStop != nil && slices.Contains(ids, h.MessageID) && s.alsoStop(h) {
			h.State, stopped = yekbar.StateDead, append(stopped, h.MessageID)
			_, err = s.Hold(ctx, h, storage.AnyVersion)
		}
		if err != nil {
			return nil, err
		}
	}
	return stopped, err
}

func (s replaying) Replays(ctx context.Context, f storage.ReplayFilter) ([]storage.ReplayProgress, error) {
	all, err := s.right.Replays(ctx, f)
	for i := 0; s.progress != nil && i < len(all); i++ {
		s.progress(&all[i])
	}
	return all, err
}

var replayTwins = []twin{
	{"forgets the errors that a replay erases", []string{"replays: the audit log keeps erased errors, and is filtered"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return operating{right: r, audit: func(_ *yekbar.AuditFilter, e *yekbar.AuditEntry) {
				if e != nil {
					e.Errors = nil
				}
			}}
		}},
	{"takes a second death for the first", []string{"replays: a second death has another time and version"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return operating{right: r, discard: func(ctx context.Context, consumer, id string, _ yekbar.Version, by yekbar.Actor) error {
				return r.Discard(ctx, consumer, id, storage.AnyVersion, by)
			}}
		}},
	{"replays whatever is dead now", []string{"replays: only messages that are dead as they were read are replayed"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return replaying{right: r, replay: func(ctx context.Context, b *storage.BulkReplay) {
				for h, err := range r.Held(ctx, yekbar.HeldFilter{}) {
					if err == nil && b.Messages[h.MessageID] != "" {
						b.Messages[h.MessageID] = storage.HoldVersion(h)
					}
				}
			}}
		}},
	{"begins a new batch with each call", []string{"replays: a batch that is sent again changes nothing more"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			var calls atomic.Int64
			return replaying{right: r, replay: func(_ context.Context, b *storage.BulkReplay) { b.Batch += fmt.Sprint(calls.Add(1)) }}
		}},
	{"replays at twice the pace", []string{"replays: the pace spreads all parts, oldest first"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return replaying{right: r, replay: func(_ context.Context, b *storage.BulkReplay) { b.Every = min(b.Every, 30*time.Minute) }}
		}},
	{"stops every message that has not failed again", []string{"replays: a stop makes only untried messages dead again", "replays: a stop leaves out messages that workers still handle"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return replaying{right: r, alsoStop: func(h *yekbar.HeldMessage) bool { return h.Attempts == 0 && h.MessageID != "applying" }}
		}},
	{"counts a message as applied that a later batch has applied", []string{"replays: the progress counts only what came of this batch"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return replaying{right: r, progress: func(p *storage.ReplayProgress) {
				if p.Died > 1 {
					p.Applied, p.Died = p.Applied+1, p.Died-1
				}
			}}
		}},
}
