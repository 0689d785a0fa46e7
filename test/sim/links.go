package sim

import (
	"context"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/trail"
	"github.com/yekbar-go/yekbar/store/schema"
)

func (s store) Trail() trail.Reader {
	r := s.Database.Trail()
	return trailReader{r, r.(trail.BatchReader), s.p, s.Database}
}

// A trailReader has the links and the claims as one process reaches them.
type trailReader struct {
	trail.Reader
	trail.BatchReader
	p  *process
	db *Database
}

// present returns the reader of the present tables. A restore replaces them under a survivor.
func (l trailReader) present() trail.BatchReader { return l.db.Trail().(trail.BatchReader) }

func (l trailReader) PruneLinks(ctx context.Context, limit int) (int, error) {
	return call(ctx, l.p, writes, "prune-links", func(ctx context.Context) (int, error) { return l.Reader.PruneLinks(ctx, limit) })
}

// StandsFor lets the workers of runs without links read each claim alone, as behind a user's wrapper.
func (l trailReader) StandsFor(any) bool { return l.p.on["links"] }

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

// expectLink notes the link that a row or an effect must have once tx has committed. name is
// its topic or its effect. It needs the lock.
func (w *world) expectLink(ctx context.Context, tx any, it *item, name string) {
	cause, _ := yekbar.CauseFrom(ctx)
	link := schema.Link{Effect: it.is("e"), Name: name, MessageID: it.id, CauseConsumer: cause.Consumer, CauseID: cause.MessageID}
	if !link.Effect {
		link.MessageID = cause.Consumer + " " + it.id
	}
	if w.on["links"] {
		w.atCommit(tx, func() { it.links = []schema.Link{link} })
	}
}

// checkLinks checks at the end that each committed row and effect has exactly its link, and
// that those of failed transactions have none.
func (w *world) checkLinks() {
	var ids []string
	for n := range w.serial {
		ids = append(ids, fmt.Sprint("r", n+1), fmt.Sprint("e", n+1))
	}
	got := map[string][]schema.Link{}
	for some := range slices.Chunk(ids, 1000) {
		for _, l := range must.Get(w.orders.db.Trail().Links(background, some, 2*len(some))) {
			_, _, id := yekbar.SplitIdentity(l.MessageID)
			got[id] = append(got[id], l.Link)
		}
	}
	for _, id := range ids {
		var want []schema.Link
		if it := w.items[id]; it != nil {
			want = it.links
		}
		if !slices.Equal(got[id], want) {
			w.violate("links", "%s has the links %+v, want %+v", id, got[id], want)
		}
	}
}
