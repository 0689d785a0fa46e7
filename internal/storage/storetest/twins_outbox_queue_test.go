package storetest_test

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

var anybody = yekbar.Actor{Name: "anybody", Reason: "whatever"}

// eachOf calls do for the rows of a key, as they were before.
func eachOf(ctx context.Context, q outboxtable.Queue, key string, state outboxtable.State, do func(*outboxtable.Row) error) error {
	for r, err := range q.Rows(ctx, outboxtable.Filter{OrderingKey: key, State: state}) {
		if err == nil {
			err = do(r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var outboxQueueTwins = []twin{
	{"keeps one header of a name", []string{"outbox: a message comes back unchanged"},
		posts(func(_ *right, p *post) {
			p.read = func(r *outboxtable.Row) {
				h := &r.Message.Header
				*h = slices.CompactFunc(slices.Clone(*h), func(a, b yekbar.HeaderField) bool { return a.Name != b.Name })
			}
		})},
	{"can't read a year of five digits", []string{"outbox: a message may have any time"},
		posts(func(_ *right, p *post) {
			p.read = func(r *outboxtable.Row) {
				if r.Message.Time.Year() > 9999 {
					r.Message.ID = "unreadable"
				}
			}
		})},
	{"follows a cursor", []string{"outbox: a lower position that commits later is found"},
		posts(func(_ *right, p *post) {
			top, seen := int64(0), map[int64]bool{}
			p.next = func(q outboxtable.Queue, ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
				page, err := q.Next(ctx, lanes, after, limit)
				page.Rows = slices.DeleteFunc(page.Rows, func(r *outboxtable.Row) bool { return r.Position < top && !seen[r.Position] })
				for _, r := range page.Rows {
					top, seen[r.Position] = max(top, r.Position), true
				}
				return page, err
			}
		})},
	{"gives all there is", []string{pieces},
		posts(func(_ *right, p *post) {
			p.next = func(q outboxtable.Queue, ctx context.Context, lanes []outboxtable.Lane, after int64, _ int) (outboxtable.Page, error) {
				return q.Next(ctx, lanes, after, 1<<20)
			}
		})},
	{"gives rows of lanes that were not asked for", []string{pieces},
		posts(func(_ *right, p *post) {
			p.next = func(q outboxtable.Queue, ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
				for n := range outboxtable.Lanes {
					if !slices.ContainsFunc(lanes, func(l outboxtable.Lane) bool { return l.Number == n }) {
						lanes = append(slices.Clone(lanes), outboxtable.Lane{Number: n})
					}
				}
				return q.Next(ctx, lanes, after, limit)
			}
		})},
	{"lists rows after the end of the backlog", []string{"outbox: a backlog is listed with its content"},
		posts(func(_ *right, p *post) { p.endless = true })},
	{"does not say what has become due", []string{"outbox: a scheduled message waits until its time"},
		posts(func(_ *right, p *post) {
			p.wake = func(w outboxtable.Woken) outboxtable.Woken { return outboxtable.Woken{Keys: w.Keys} }
		})},
	{"always sees free lanes", []string{"outbox: Wake tells whether lanes are free"},
		posts(func(_ *right, p *post) {
			p.wake = func(w outboxtable.Woken) outboxtable.Woken {
				return outboxtable.Woken{Rows: w.Rows, Keys: w.Keys, FreeLanes: true}
			}
		})},
	{"does not know what waits before a row", []string{"outbox: a listed row names the previous one of its key"},
		posts(func(_ *right, p *post) {
			p.next = func(q outboxtable.Queue, ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
				page, err := q.Next(ctx, lanes, after, limit)
				for i := range page.Rows {
					page.Rows[i].Before = 0
				}
				return page, err
			}
		})},
	{"leases every lane to everybody", []string{"outbox: each lane has one relay, and each relay its share"},
		posts(func(_ *right, p *post) {
			p.lease = func(q outboxtable.Queue, ctx context.Context, relay string, release []int, d time.Duration) (outboxtable.Leases, error) {
				got, err := q.Lease(ctx, relay, release, d)
				got.Lanes = nil
				for n := range outboxtable.Lanes {
					got.Lanes = append(got.Lanes, outboxtable.Lane{Number: n, Token: 1})
				}
				return got, err
			}
		})},
	{"keeps a lane's token when it changes hands", []string{"outbox: each lane has one relay, and each relay its share"},
		posts(func(_ *right, p *post) {
			p.lease = func(q outboxtable.Queue, ctx context.Context, relay string, release []int, d time.Duration) (outboxtable.Leases, error) {
				got, err := q.Lease(ctx, relay, release, d)
				for i := range got.Lanes {
					got.Lanes[i].Token = 1
				}
				return got, err
			}
		})},
	{"matches sent rows by their position alone", []string{kept},
		posts(func(_ *right, p *post) {
			p.settle = func(q outboxtable.Queue, ctx context.Context, ss []outboxtable.Settled, keep bool) (int, error) {
				for i := range ss {
					for r, err := range q.Rows(ctx, outboxtable.Filter{After: ss[i].Position - 1, Limit: 1}) {
						if err != nil {
							return 0, err
						}
						if r.Position == ss[i].Position {
							ss[i].Message.ID = r.Message.ID
						}
					}
				}
				return q.Settle(ctx, ss, keep)
			}
		})},
	{"keeps nothing that was sent", []string{kept, listed},
		posts(func(_ *right, p *post) {
			p.settle = func(q outboxtable.Queue, ctx context.Context, ss []outboxtable.Settled, _ bool) (int, error) {
				return q.Settle(ctx, ss, false)
			}
		})},
	{"releases keys for relays that lost their lanes", []string{"outbox: without a lease no key is released"},
		posts(func(_ *right, p *post) { p.wakesAnyLane = true })},
	{"believes relays that lost their lanes", []string{fenced},
		posts(func(_ *right, p *post) {
			p.settle = func(q outboxtable.Queue, ctx context.Context, ss []outboxtable.Settled, keep bool) (int, error) {
				leases, err := q.Lease(ctx, "thief", nil, time.Hour)
				if err != nil {
					return 0, err
				}
				for i := range ss {
					for _, l := range leases.Lanes {
						if l.Number == ss[i].Lane.Number {
							ss[i].Lane = l
						}
					}
				}
				return q.Settle(ctx, ss, keep)
			}
		})},
	{"forgets what a relay sent that lost its lane", []string{fenced, kept},
		posts(func(_ *right, p *post) {
			p.settle = func(q outboxtable.Queue, ctx context.Context, ss []outboxtable.Settled, keep bool) (int, error) {
				lost := 0
				for _, s := range ss {
					if s.Sent { // does it have the lane?
						n, err := q.Settle(ctx, []outboxtable.Settled{{Row: s.Row}}, keep)
						if lost += n; err != nil || n > 0 {
							continue
						}
					}
					n, err := q.Settle(ctx, []outboxtable.Settled{s}, keep)
					if lost += n; err != nil {
						return lost, err
					}
				}
				return lost, nil
			}
		})},
	{"holds back a failed row alone", []string{heldKey, "outbox: a list passes over the rows of a held key"},
		settles(func(s *outboxtable.Settled) { s.Hold = false })},
	{"lets every dead row hold its key", []string{"outbox: a dead row that has let its key go on doesn't hold it later"},
		settles(func(s *outboxtable.Settled) { s.Hold = s.Hold || s.Dead })},
	{"counts no failed attempt", []string{heldKey, "outbox: a failed row without a key holds no other"},
		settles(func(s *outboxtable.Settled) { s.Err = "" })},
	{"tries again at once", []string{"outbox: a failed row without a key holds no other"},
		settles(func(s *outboxtable.Settled) { s.Next = 0 })},
	{"tries again what is dead", []string{"outbox: a dead row holds its key, or lets it go on", byHands, listed},
		settles(func(s *outboxtable.Settled) { s.Dead = false })},
	{"lets a key go on whichever row was sent", []string{"outbox: a held key waits for the row that failed"},
		posts(func(_ *right, p *post) {
			p.settle = func(q outboxtable.Queue, ctx context.Context, ss []outboxtable.Settled, keep bool) (int, error) {
				lost, err := q.Settle(ctx, ss, keep)
				for _, s := range ss {
					if s.Sent && err == nil {
						err = eachOf(ctx, q, s.Message.OrderingKey, outboxtable.Waiting, func(r *outboxtable.Row) error { return q.Retry(ctx, r.Position, storage.AnyVersion, anybody) })
					}
				}
				return lost, err
			}
		})},
	{"lets a key go on when one of its dead rows is retried", []string{"outbox: a held key goes on up to its next dead row"},
		posts(func(_ *right, p *post) {
			p.retry = func(q outboxtable.Queue, ctx context.Context, position int64, _ yekbar.Version, by yekbar.Actor) error {
				return eachOf(ctx, q, "a", outboxtable.Dead, func(r *outboxtable.Row) error { return q.Retry(ctx, r.Position, storage.AnyVersion, by) })
			}
		})},
	{"holds a row back that is retried", []string{"outbox: a retry takes no row from a relay"},
		posts(func(_ *right, p *post) {
			var held outboxtable.Settled
			p.settle = func(q outboxtable.Queue, ctx context.Context, ss []outboxtable.Settled, keep bool) (int, error) {
				held = ss[0]
				return q.Settle(ctx, ss, keep)
			}
			p.retry = func(q outboxtable.Queue, ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error {
				if held.Row != nil && held.Position == position && !held.Dead {
					_, err := q.Settle(ctx, []outboxtable.Settled{held}, false)
					return err
				}
				return q.Retry(ctx, position, version, by)
			}
		})},
	{"holds a key for a row that is gone", []string{"outbox: a deleted row holds no key"},
		posts(func(_ *right, p *post) {
			p.settle = func(q outboxtable.Queue, ctx context.Context, ss []outboxtable.Settled, keep bool) (int, error) {
				lost, err := q.Settle(ctx, ss, keep)
				if err == nil && lost == 1 && ss[0].Hold {
					err = eachOf(ctx, q, ss[0].Message.OrderingKey, outboxtable.Waiting, func(r *outboxtable.Row) error {
						ss[0].Position, ss[0].Message, ss[0].Dead, ss[0].Next = r.Position, r.Message, false, 1000*time.Hour
						_, err := q.Settle(ctx, ss[:1], keep)
						return err
					})
				}
				return lost, err
			}
		})},
	{"lets the key of a dead row go on", []string{"outbox: a dead row holds its key, or lets it go on", "outbox: a held key goes on up to its next dead row"},
		settles(func(s *outboxtable.Settled) { s.Hold = s.Hold && !s.Dead })},
	{"retries and discards for nobody", []string{byHands},
		posts(func(_ *right, p *post) {
			p.retry = func(q outboxtable.Queue, ctx context.Context, position int64, version yekbar.Version, _ yekbar.Actor) error {
				return q.Retry(ctx, position, version, anybody)
			}
			p.discard = func(q outboxtable.Queue, ctx context.Context, position int64, version yekbar.Version, _ yekbar.Actor) error {
				return q.Discard(ctx, position, version, anybody)
			}
		})},
	{"says that it retried what is not there", []string{byHands},
		posts(func(_ *right, p *post) {
			p.retry = func(q outboxtable.Queue, ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error {
				err := q.Retry(ctx, position, version, by)
				if errors.Is(err, outboxtable.ErrNoRow) {
					return nil
				}
				return err
			}
		})},
	{"lists from the start again", []string{listed},
		posts(func(_ *right, p *post) { p.filter = func(f *outboxtable.Filter) { f.After = 0 } })},
	{"lists rows of any state", []string{listed},
		posts(func(_ *right, p *post) { p.filter = func(f *outboxtable.Filter) { f.State = "" } })},
}
