package sim

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// These changes of commands meet faults. The checks don't learn of them: the person of operator.go
// changes messages without a process, and tells the checks itself.

func (s store) Replay(ctx context.Context, consumer, id string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
	return do(ctx, s.p, transactions, "replay "+id, func(ctx context.Context) error {
		return s.Database.Replay(ctx, consumer, id, version, payload, by)
	})
}

func (s store) ReplayAnyway(ctx context.Context, consumer, id string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
	return do(ctx, s.p, transactions, "replay-anyway "+id, func(ctx context.Context) error {
		return s.Database.ReplayAnyway(ctx, consumer, id, version, payload, by)
	})
}

func (s store) MakeDue(ctx context.Context, consumer, id string, version yekbar.Version, by yekbar.Actor) error {
	return do(ctx, s.p, transactions, "make-due "+id, func(ctx context.Context) error {
		return s.Database.MakeDue(ctx, consumer, id, version, by)
	})
}

func (s store) Discard(ctx context.Context, consumer, id string, version yekbar.Version, by yekbar.Actor) error {
	return do(ctx, s.p, transactions, "discard "+id, func(ctx context.Context) error {
		return s.Database.Discard(ctx, consumer, id, version, by)
	})
}

func (s store) Restore(ctx context.Context, consumer, id string, by yekbar.Actor) error {
	return do(ctx, s.p, transactions, "restore "+id, func(ctx context.Context) error {
		return s.Database.Restore(ctx, consumer, id, by)
	})
}

func (s store) Forget(ctx context.Context, consumer, id string, by yekbar.Actor) error {
	return do(ctx, s.p, transactions, "forget "+id, func(ctx context.Context) error {
		return s.Database.Forget(ctx, consumer, id, by)
	})
}

func (s store) RepeatEffect(ctx context.Context, consumer, id string, version yekbar.Version, key string, by yekbar.Actor) error {
	return do(ctx, s.p, transactions, "repeat-effect "+id, func(ctx context.Context) error {
		return s.Database.RepeatEffect(ctx, consumer, id, version, key, by)
	})
}

func (s store) AssumeCalled(ctx context.Context, consumer string, by yekbar.Actor) (int, error) {
	return call(ctx, s.p, transactions, "assume-all-called "+consumer, func(ctx context.Context) (int, error) {
		return s.Database.AssumeCalled(ctx, consumer, by)
	})
}

func (s store) ResetEntity(ctx context.Context, consumer string, from yekbar.Entity, to *yekbar.Entity, by yekbar.Actor) error {
	return do(ctx, s.p, transactions, "reset-entity "+from.Name, func(ctx context.Context) error {
		return s.Database.ResetEntity(ctx, consumer, from, to, by)
	})
}

func (s store) DiscardMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor) ([]string, error) {
	return call(ctx, s.p, transactions, "discard-many "+consumer, func(ctx context.Context) ([]string, error) {
		return s.Database.DiscardMany(ctx, consumer, messages, by)
	})
}

func (s store) MakeDueMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor) ([]string, error) {
	return call(ctx, s.p, transactions, "make-many-due "+consumer, func(ctx context.Context) ([]string, error) {
		return s.Database.MakeDueMany(ctx, consumer, messages, by)
	})
}

func (s store) RestoreMany(ctx context.Context, consumer string, ids []string, by yekbar.Actor) ([]string, error) {
	return call(ctx, s.p, transactions, "restore-many "+consumer, func(ctx context.Context) ([]string, error) {
		return s.Database.RestoreMany(ctx, consumer, ids, by)
	})
}

func (s store) ReplayMany(ctx context.Context, r storage.BulkReplay, by yekbar.Actor) ([]string, error) {
	return call(ctx, s.p, transactions, "replay-many "+r.Batch, func(ctx context.Context) ([]string, error) {
		return s.Database.ReplayMany(ctx, r, by)
	})
}

func (s store) StopReplay(ctx context.Context, batch string, ids []string, by yekbar.Actor) ([]string, error) {
	return call(ctx, s.p, transactions, "stop-replay "+batch, func(ctx context.Context) ([]string, error) {
		return s.Database.StopReplay(ctx, batch, ids, by)
	})
}
