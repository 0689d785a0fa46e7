package sim

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

// Trail takes the lock, because a restore replaces the tables under a survivor.
func (s store) Trail() (reader trail.Reader) {
	s.p.locked(func() { reader = trailReader{s.Database.Trail(), s.p, s.Database} })
	return reader
}

// A trailReader has the links and the claims as one process reaches them.
type trailReader struct {
	trail.Reader
	p  *process
	db *Database
}

// present returns the reader of the present tables. A restore replaces them under a survivor.
func (l trailReader) present() trail.Reader { return l.db.Trail() }

func (l trailReader) PruneLinks(ctx context.Context, limit int) (int, error) {
	return call(ctx, l.p, writes, "prune-links", func(ctx context.Context) (int, error) { return l.Reader.PruneLinks(ctx, limit) })
}

func (l trailReader) Claims(ctx context.Context, keys []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error) {
	return call(ctx, l.p, reads, "read-claims", func(ctx context.Context) (map[trail.ClaimKey]trail.Claim, error) {
		return l.present().Claims(ctx, keys)
	})
}

func (l trailReader) ClaimsOnBeat(ctx context.Context, keys []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error) {
	return call(ctx, l.p, reads, "read-claims", func(ctx context.Context) (map[trail.ClaimKey]trail.Claim, error) {
		return l.present().ClaimsOnBeat(ctx, keys)
	})
}

func (l trailReader) Consumers(ctx context.Context) ([]trail.Consumer, error) {
	return call(ctx, l.p, reads, "list-consumers", func(ctx context.Context) ([]trail.Consumer, error) {
		return l.present().Consumers(ctx)
	})
}

func (l trailReader) Keys(ctx context.Context, consumer, from string, limit int) ([]string, error) {
	return call(ctx, l.p, reads, "list-claims", func(ctx context.Context) ([]string, error) {
		return l.present().Keys(ctx, consumer, from, limit)
	})
}

func (l trailReader) KeysWithID(ctx context.Context, consumer, id string) ([]string, error) {
	return call(ctx, l.p, reads, "find-claims", func(ctx context.Context) ([]string, error) {
		return l.present().KeysWithID(ctx, consumer, id)
	})
}

func (l trailReader) HeldWithID(ctx context.Context, id string) ([]trail.ClaimKey, error) {
	return call(ctx, l.p, reads, "find-held", func(ctx context.Context) ([]trail.ClaimKey, error) {
		return l.present().HeldWithID(ctx, id)
	})
}

func (l trailReader) Strays(ctx context.Context, consumer string, limit int) ([]trail.Stray, error) {
	return call(ctx, l.p, reads, "list-strays", func(ctx context.Context) ([]trail.Stray, error) {
		return l.present().Strays(ctx, consumer, limit)
	})
}

func (l trailReader) Records(ctx context.Context, consumer string, keys []string) (map[string]trail.Record, error) {
	return call(ctx, l.p, reads, "read-records", func(ctx context.Context) (map[string]trail.Record, error) {
		return l.present().Records(ctx, consumer, keys)
	})
}

func (l trailReader) History(ctx context.Context, consumer string, keys []string, limit int) ([]yekbar.AuditEntry, error) {
	return call(ctx, l.p, reads, "read-audit", func(ctx context.Context) ([]yekbar.AuditEntry, error) {
		return l.present().History(ctx, consumer, keys, limit)
	})
}

func (l trailReader) Entries(ctx context.Context, consumer string, keys []string, take func(*yekbar.AuditEntry)) error {
	return do(ctx, l.p, reads, "read-audit", func(ctx context.Context) error {
		return l.present().Entries(ctx, consumer, keys, take)
	})
}

func (l trailReader) Untried(ctx context.Context, batch string, keys []string) ([]string, error) {
	return call(ctx, l.p, reads, "list-untried", func(ctx context.Context) ([]string, error) {
		return l.present().Untried(ctx, batch, keys)
	})
}

func (l trailReader) Links(ctx context.Context, ids []string, limit int) ([]trail.Link, error) {
	return call(ctx, l.p, reads, "read-links", func(ctx context.Context) ([]trail.Link, error) {
		return l.present().Links(ctx, ids, limit)
	})
}

func (l trailReader) Consequences(ctx context.Context, ids []string, limit int) ([]trail.Link, error) {
	return call(ctx, l.p, reads, "read-links", func(ctx context.Context) ([]trail.Link, error) {
		return l.present().Consequences(ctx, ids, limit)
	})
}

func (l trailReader) KeyLinks(ctx context.Context, key sqlvalue.Key, limit int) ([]trail.KeyLink, error) {
	return call(ctx, l.p, reads, "read-links", func(ctx context.Context) ([]trail.KeyLink, error) {
		return l.present().KeyLinks(ctx, key, limit)
	})
}

func (l trailReader) HeldWithKey(ctx context.Context, key string, orSubject bool, limit int) ([]trail.ClaimKey, error) {
	return call(ctx, l.p, reads, "find-held", func(ctx context.Context) ([]trail.ClaimKey, error) {
		return l.present().HeldWithKey(ctx, key, orSubject, limit)
	})
}

func (l trailReader) Outbox(ctx context.Context, positions []int64, ids []string) ([]trail.OutboxRow, error) {
	return call(ctx, l.p, reads, "show-rows", func(ctx context.Context) ([]trail.OutboxRow, error) {
		return l.present().Outbox(ctx, positions, ids)
	})
}

// expectLink notes the link that a row or an effect must have once tx has committed. name is
// its topic or its effect. It needs the lock.
func (w *world) expectLink(ctx context.Context, tx any, it *item, name string) {
	cause, _ := yekbar.CauseFrom(ctx)
	link := sqlvalue.Link{Effect: it.is("e"), Name: name, MessageID: it.id, CauseConsumer: cause.Consumer, CauseID: cause.MessageID}
	if !link.Effect {
		link.MessageID = cause.Consumer + " " + it.id
	}
	if w.on["links"] {
		w.atCommit(tx, func() { it.links = []sqlvalue.Link{link} })
	}
}

// checkLinks checks at the end that each committed row and effect has exactly its link, and
// that those of failed transactions have none.
func (w *world) checkLinks() {
	var ids []string
	for n := range w.serial {
		ids = append(ids, fmt.Sprint("r", n+1), fmt.Sprint("e", n+1))
	}
	got := map[string][]sqlvalue.Link{}
	for some := range slices.Chunk(ids, 1000) {
		for _, l := range must.Get(w.orders.db.Trail().Links(background, some, 2*len(some))) {
			_, _, id := yekbar.SplitIdentity(l.MessageID)
			got[id] = append(got[id], l.Link)
		}
	}
	for _, id := range ids {
		var want []sqlvalue.Link
		if it := w.items[id]; it != nil {
			want = it.links
		}
		if !slices.Equal(got[id], want) {
			w.violate("links", "%s has the links %+v, want %+v", id, got[id], want)
		}
	}
	if w.on["links"] {
		w.checkKeyLinks()
	}
}

// checkKeyLinks checks at the end that an ordering key leads to each of its applied messages and
// its committed rows and effects, and to no row or effect of a failed transaction.
func (w *world) checkKeyLinks() {
	found := map[string]map[string]bool{} // by key, the bare IDs
	for _, name := range slices.Sorted(maps.Keys(w.items)) {
		it := w.items[name]
		if it.key == "" {
			continue
		}
		if found[it.key] == nil {
			found[it.key] = w.idsOfKey(it.key)
		}

		isAdded := len(it.links) > 0
		hasOwnID := it.twin == nil && it.kind != "nameless" && it.idError == nil
		isApplied := it.is("m") && it.done > 0 && hasOwnID && !it.inLedger()
		isFound := found[it.key][it.id]
		switch {
		case (isAdded || isApplied) && !isFound && !it.mayBeErased:
			w.violate("links", "the key %s doesn't lead to %s", it.key, it.name)
		case (it.is("r") || it.is("e")) && !isAdded && isFound:
			w.violate("links", "the key %s leads to %s, which was never added", it.key, it.name)
		}
	}
}

func (w *world) idsOfKey(key string) map[string]bool {
	ids := map[string]bool{}
	for _, l := range must.Get(w.orders.db.Trail().KeyLinks(background, sqlvalue.Key{Text: key}, math.MaxInt32)) {
		_, _, id := yekbar.SplitIdentity(l.MessageID)
		ids[id] = true
	}
	return ids
}
