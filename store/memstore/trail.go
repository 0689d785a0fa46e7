package memstore

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

// Trail implements storage.Backend.
func (s *backend) Trail() trail.Reader { return trailReader{s} }

// link adds a link to the transaction. The caller holds the lock.
func (t *Tx) link(l sqlvalue.Link, position int64) {
	t.links = append(t.links, trail.Link{Link: l, At: t.s.now(), Position: position})
}

type trailReader struct{ s *backend }

func (r trailReader) Consumers(ctx context.Context) ([]trail.Consumer, error) {
	statuses, err := r.s.Consumers(ctx)
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	var all []trail.Consumer
	for _, status := range statuses {
		c := trail.Consumer{Name: status.Name, Subscription: status.Subscription, Watermark: status.Watermark}
		for _, name := range slices.Sorted(maps.Keys(r.s.consumers)) {
			if r.s.consumers[name].renamedTo == c.Name {
				c.FormerNames = append(c.FormerNames, name)
			}
		}
		all = append(all, c)
	}
	return all, err
}

// keysOf returns the first keys of a consumer's rows for which keep is true.
func keysOf[V any](rows map[claimKey]V, consumer string, limit int, keep func(string, V) bool) []string {
	var keys []string
	for k, v := range rows {
		if k.consumer == consumer && keep(k.messageID, v) {
			keys = append(keys, k.messageID)
		}
	}
	slices.Sort(keys)
	return first(keys, limit)
}

func (r trailReader) Keys(ctx context.Context, consumer, from string, limit int) ([]string, error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	return keysOf(r.s.claims, consumer, limit, func(key string, _ claim) bool { return key >= from }), ctx.Err()
}

func (r trailReader) Strays(_ context.Context, consumer string, limit int) (strays []trail.Stray, err error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	for _, key := range keysOf(r.s.held, consumer, limit, func(key string, _ yekbar.HeldMessage) bool { return strings.HasPrefix(key, messageids.HashPrefix) }) {
		m := r.s.held[claimKey{consumer, key}].Message
		strays = append(strays, trail.Stray{Key: key, Held: true, Source: m.Source, ID: m.ID})
	}
	for _, key := range keysOf(r.s.attempts, consumer, limit, func(_ string, a attemptCount) bool { return a.failed+a.crashed > 0 }) {
		strays = append(strays, trail.Stray{Key: key})
	}
	return strays, nil
}

func (r trailReader) Records(_ context.Context, consumer string, keys []string) (map[string]trail.Record, error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	records := map[string]trail.Record{}
	for _, key := range keys {
		k := claimKey{consumer, key}
		c, h, a := r.s.claims[k], r.s.held[k], r.s.attempts[k]
		record := trail.Record{
			State: c.state, At: c.at, Attempts: h.Attempts, Errors: slices.Clone(h.Errors),
			HeldAs: h.Reason, HeldAt: h.At, Source: h.Message.Source, ID: h.Message.ID,
		}
		if n := a.failed + a.crashed; n > record.Attempts { // attempts have no time here
			record.Attempts, record.Errors = n, slices.Clone(a.errors)
		}
		if record.State != "" || record.Attempts > 0 {
			records[key] = record
		}
	}
	return records, nil
}

func (r trailReader) History(_ context.Context, consumer string, keys []string, limit int) (es []yekbar.AuditEntry, err error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	for _, e := range slices.Backward(r.s.audit) {
		if e.Consumer == consumer && slices.Contains(keys, e.MessageID) {
			e.Detail, e.Errors = nil, slices.Clone(e.Errors)
			es = append(es, e)
		}
	}
	return first(es, limit), nil
}

func (r trailReader) Links(_ context.Context, ids []string, limit int) ([]trail.Link, error) {
	return r.links(ids, limit, func(l trail.Link) string { return l.MessageID }), nil
}

func (r trailReader) Consequences(_ context.Context, ids []string, limit int) ([]trail.Link, error) {
	return r.links(ids, limit, func(l trail.Link) string { return l.CauseID }), nil
}

func (r trailReader) links(ids []string, limit int, keyOf func(trail.Link) string) (links []trail.Link) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	for _, l := range r.s.links {
		if _, _, id := yekbar.SplitIdentity(keyOf(l)); id != "" && slices.Contains(ids, id) {
			links = append(links, l)
		}
	}
	return first(links, limit)
}

func (r trailReader) WritesLinks() bool { return r.s.config.Links }

func (r trailReader) PruneLinks(_ context.Context, limit int) (deleted int, err error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	for deleted < min(limit, len(r.s.links)) && r.s.now().Sub(r.s.links[deleted].At) > trail.KeepLinks {
		deleted++
	}
	r.s.links = r.s.links[deleted:]
	return deleted + r.s.pruneKeyLinks(limit-deleted), nil
}

// Outbox searches all rows, which a Reader need not do.
func (r trailReader) Outbox(_ context.Context, positions []int64, ids []string) (list []trail.OutboxRow, err error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	for position, row := range r.s.outbox.rows {
		if m := &row.Message; slices.Contains(positions, position) || slices.Contains(ids, m.ID) {
			list = append(list, trail.OutboxRow{
				Position: position, Topic: m.Topic, Source: m.Source, ID: m.ID, State: string(row.State),
				Attempts: row.Attempts, Errors: slices.Clone(row.Errors), AddedAt: row.AddedAt,
			})
		}
	}
	slices.SortFunc(list, func(a, b trail.OutboxRow) int { return cmp.Compare(a.Position, b.Position) })
	return list, nil
}
