package storetest_test

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

const (
	raisesApart   = "raises versions in a transaction of their own"
	roundsVersion = "keeps versions as floating-point numbers"
	hidesTies     = "doesn't say which message has raised a version"
	takesNoHeld   = "claims no parked message in a session"
	recordsNone   = "doesn't record a skipped replay"
	prunesEntity  = "prunes entities with the claims"
	resetsAny     = "resets any version"
	leavesEntity  = "loses entities in a rename"
)

// wrongEntities is the right store with one of these mistakes.
type wrongEntities struct {
	*right
	mistake string
}

type wrongEntitySession struct {
	storage.StatementSession
	store wrongEntities
}

func (w wrongEntities) Bind(t tx) (yekbar.Session, error) {
	s, err := w.right.Bind(t)
	return wrongEntitySession{s.(storage.StatementSession), w}, err
}

func (s wrongEntitySession) RaiseVersions(ctx context.Context, consumer string, es []yekbar.StoredEntity, wait time.Duration) (stored []yekbar.Entity, err error) {
	switch mem := s.store.Store; s.store.mistake {
	case raisesApart:
		err = mem.InTx(ctx, func(ctx context.Context, t tx) error {
			own, err := mem.Bind(t)
			if err == nil {
				stored, err = own.(storage.Session).RaiseVersions(ctx, consumer, es, wait)
			}
			return err
		})
		return stored, err
	case hidesTies:
		es = slices.Clone(es)
	case roundsVersion:
		for i := range es {
			es[i].Version = int64(float64(es[i].Version))
		}
	}
	return s.StatementSession.RaiseVersions(ctx, consumer, es, wait)
}

func (s wrongEntitySession) WatchUse() func() bool {
	return s.StatementSession.(interface{ WatchUse() func() bool }).WatchUse()
}

func (s wrongEntitySession) Claim(ctx context.Context, c yekbar.Claim) (yekbar.Claimed, error) {
	if s.store.mistake == takesNoHeld {
		return yekbar.Claimed{Fresh: true}, nil
	}
	return s.StatementSession.Claim(ctx, c)
}

func (s wrongEntitySession) Record(ctx context.Context, e yekbar.AuditEntry) error {
	if s.store.mistake == recordsNone {
		return nil
	}
	return s.StatementSession.Record(ctx, e)
}

// dropIf deletes a consumer's highest entity, if the store has this mistake.
func (w wrongEntities) dropIf(ctx context.Context, mistake, consumer string) error {
	es, err := w.Entities(ctx, consumer, "", 1)
	if w.mistake != mistake || len(es) == 0 {
		return err
	}
	return w.ResetEntity(ctx, consumer, es[0].Entity, nil, yekbar.Actor{Name: "twin", Reason: mistake})
}

func (w wrongEntities) Prune(ctx context.Context, consumer string, limit int) (int, bool, error) {
	if err := w.dropIf(ctx, prunesEntity, consumer); err != nil {
		return 0, false, err
	}
	return w.Store.Prune(ctx, consumer, limit)
}

func (w wrongEntities) Register(ctx context.Context, r storage.Registration) error {
	if err := w.dropIf(ctx, leavesEntity, r.FormerNames[0]); err != nil {
		return err
	}
	return w.Store.Register(ctx, r)
}

func (w wrongEntities) ResetEntity(ctx context.Context, consumer string, from yekbar.Entity, to *yekbar.Entity, by yekbar.Actor) error {
	if es, err := w.Entities(ctx, consumer, from.Name, 1); err == nil && len(es) > 0 && w.mistake == resetsAny {
		from = es[0].Entity
	}
	return w.right.ResetEntity(ctx, consumer, from, to, by)
}

func entityTwin(mistake string, caught ...string) twin {
	return twin{mistake, caught, func(r *right, _ *instance) yekbar.Store[tx] { return wrongEntities{r, mistake} }}
}

const (
	skipsOlder   = "only a committed handler raises an entity's version, and older messages are skipped"
	skipsReplays = "an entity outlives claims, and a replay that is skipped says so"
)

var entityTwins = []twin{
	entityTwin(raisesApart, skipsOlder, "a batch skips the same messages as one transaction each", "a message waits for a running one of its entity, at no cost"),
	entityTwin(raisesApart, "handlers: an ignored message raises no version"),
	entityTwin(hidesTies, "handlers: a session shows ties, and whether it was used"),
	entityTwin(takesNoHeld, "handlers: a held message also claims the ID that it has now"),
	entityTwin(roundsVersion, skipsOlder),
	entityTwin(recordsNone, skipsReplays),
	entityTwin(prunesEntity, skipsReplays),
	entityTwin(resetsAny, "a person can reset the version that they saw"),
	entityTwin(leavesEntity, "entities follow a consumer to its new name"),
}
