package storetest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// A mailer is a session under another hand; what is nil is right.
type mailer struct {
	storage.Session
	add          func(ctx context.Context, s storage.Session, a outboxtable.Addition) error
	installation func() string
	forgetful    bool // it takes each session for another transaction
}

func (m mailer) AddOutbox(ctx context.Context, a outboxtable.Addition) error {
	if m.add != nil {
		return m.add(ctx, m.Session, a)
	}
	return m.Session.AddOutbox(ctx, a)
}

func (m mailer) Installation(ctx context.Context) (string, error) {
	if m.installation != nil {
		return m.installation(), nil
	}
	return m.Session.Installation(ctx)
}

func (m mailer) Transaction() any {
	if m.forgetful {
		return new(int)
	}
	return m.Session.Transaction()
}

// mails makes a twist of who adds.
func mails(wrong func(r *right, m *mailer)) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] {
		return binding{r, func(t tx) (yekbar.Session, error) {
			s, err := r.Bind(t)
			if err != nil {
				return nil, err
			}
			m := mailer{Session: s.(storage.Session)}
			wrong(r, &m)
			return m, nil
		}}
	}
}

// outboxSQL stands for the SQL statement, with a mistake. The suite's payloads are their IDs.
func (r *right) outboxSQL(mistake func(*outboxtable.Addition)) func(context.Context, tx, string, string, string, string) error {
	return func(ctx context.Context, t tx, topic, key, payload, _ string) error {
		s, err := r.Bind(t)
		if err != nil {
			return err
		}
		a := outboxtable.Addition{Messages: []*yekbar.Message{{ID: payload, Topic: topic, OrderingKey: key, Payload: []byte(payload)}}, Ordered: true}
		mistake(&a)
		return s.(storage.Session).AddOutbox(ctx, a)
	}
}

func wrongSQL(mistake func(*outboxtable.Addition)) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, i *instance) yekbar.Store[tx] {
		i.OutboxSQL = r.outboxSQL(mistake)
		return r
	}
}

const (
	pieces  = "outbox: a page has the next rows of its lanes, in order"
	fenced  = "outbox: without a lease only sent rows are recorded"
	kept    = "outbox: sent rows are deleted, or kept for a while"
	heldKey = "outbox: a failed row holds its key"
	byHands = "outbox: a person retries and discards rows"
	listed  = "outbox: a person lists rows"
)

var outboxTwins = []twin{
	{"hashes other bytes of a key in SQL", []string{"outbox: a message from SQL joins its transaction and its key"},
		wrongSQL(func(a *outboxtable.Addition) { a.Messages[0].OrderingKey += " " })},
	{"takes no lock in SQL", []string{"outbox: SQL and Go wait for each other when they add in order"},
		wrongSQL(func(a *outboxtable.Addition) { a.Ordered = false })},
	{"adds to the outbox in a transaction of its own", []string{
		"outbox: messages are added if, and only if, the transaction commits", "outbox: messages in a transaction that the store did not begin", "outbox: a lower position that commits later is found",
		"outbox: adding to an ended transaction fails", "outbox: a commit with messages rings the bell"},
		mails(func(r *right, m *mailer) {
			m.add = func(ctx context.Context, _ storage.Session, a outboxtable.Addition) error {
				t, err := r.Store.Begin(ctx)
				if err != nil {
					return err
				}
				s, err := r.Bind(t)
				if err != nil {
					return err
				}
				return errors.Join(s.(storage.Session).AddOutbox(ctx, a), t.Commit(ctx))
			}
		})},
	{"doesn't know a transaction again", []string{"outbox: a transaction can't give one ID to two messages"},
		mails(func(_ *right, m *mailer) { m.forgetful = true })},
	{"rings another bell", []string{"outbox: a commit with messages rings the bell"},
		posts(func(_ *right, p *post) { p.bell = &outboxtable.Bell{} })},
	{"sends at once what has a time", []string{"outbox: a scheduled message waits until its time"},
		mails(func(_ *right, m *mailer) {
			m.add = func(ctx context.Context, s storage.Session, a outboxtable.Addition) error {
				a.NotBefore = time.Time{}
				return s.AddOutbox(ctx, a)
			}
		})},
	{"measures a delay by the program's clock", []string{"outbox: only the database's clock measures a delay"},
		mails(func(_ *right, m *mailer) {
			m.add = func(ctx context.Context, s storage.Session, a outboxtable.Addition) error {
				a.After = 0
				return s.AddOutbox(ctx, a)
			}
		})},
	{"adds ordered without waiting", []string{"outbox: adding in order waits for other transactions of the key"},
		mails(func(_ *right, m *mailer) {
			m.add = func(ctx context.Context, s storage.Session, a outboxtable.Addition) error {
				a.Ordered = false
				return s.AddOutbox(ctx, a)
			}
		})},
	{"makes up an installation's ID each time", []string{"the installation's ID never changes"},
		mails(func(_ *right, m *mailer) { m.installation = rand.Text })},
}

// A post is the right store with another outbox; what is nil is right.
type post struct {
	*right
	bell         *outboxtable.Bell
	lease        func(q outboxtable.Queue, ctx context.Context, relay string, release []int, d time.Duration) (outboxtable.Leases, error)
	next         func(q outboxtable.Queue, ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error)
	endless      bool // NextComplete ignores where the backlog ends
	wakesAnyLane bool // Wake ignores the leases
	wake         func(outboxtable.Woken) outboxtable.Woken
	read         func(*outboxtable.Row)
	settle       func(q outboxtable.Queue, ctx context.Context, ss []outboxtable.Settled, keep bool) (int, error)
	retry        func(q outboxtable.Queue, ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error
	discard      func(q outboxtable.Queue, ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error
	restore      func(q outboxtable.Queue, ctx context.Context, messageID string, by yekbar.Actor) error
	filter       func(*outboxtable.Filter)
}

func (p post) OutboxBell() *outboxtable.Bell {
	if p.bell != nil {
		return p.bell
	}
	return p.right.OutboxBell()
}

func (p post) OutboxQueue() outboxtable.Queue { return postQueue{p.right.OutboxQueue(), p} }

type postQueue struct {
	outboxtable.Queue
	p post
}

func (q postQueue) Lease(ctx context.Context, relay string, release []int, d time.Duration) (outboxtable.Leases, error) {
	if q.p.lease != nil {
		return q.p.lease(q.Queue, ctx, relay, release, d)
	}
	return q.Queue.Lease(ctx, relay, release, d)
}

func (q postQueue) Next(ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
	if q.p.next != nil {
		return q.p.next(q.Queue, ctx, lanes, after, limit)
	}
	return q.Queue.Next(ctx, lanes, after, limit)
}

func (q postQueue) NextComplete(ctx context.Context, lanes []outboxtable.Lane, after, last int64, limit int) (outboxtable.Page, error) {
	if q.p.endless {
		last = math.MaxInt64
	}
	return q.Queue.NextComplete(ctx, lanes, after, last, limit)
}

func (q postQueue) Wake(ctx context.Context, lanes []outboxtable.Lane) (outboxtable.Woken, error) {
	if q.p.wakesAnyLane {
		lanes = slices.Clone(lanes)
		for i := range lanes {
			lanes[i].Token = 0
		}
	}
	woken, err := q.Queue.Wake(ctx, lanes)
	if q.p.wake != nil {
		woken = q.p.wake(woken)
	}
	return woken, err
}

func (q postQueue) Read(ctx context.Context, listed []*outboxtable.Row) ([]*outboxtable.Row, error) {
	rows, err := q.Queue.Read(ctx, listed)
	for _, row := range rows {
		if q.p.read != nil {
			q.p.read(row)
		}
	}
	return rows, err
}

func (q postQueue) Settle(ctx context.Context, ss []outboxtable.Settled, keep bool) (int, error) {
	if q.p.settle != nil {
		ss = slices.Clone(ss)
		for i := range ss {
			row := *ss[i].Row
			ss[i].Row = &row
		}
		return q.p.settle(q.Queue, ctx, ss, keep)
	}
	return q.Queue.Settle(ctx, ss, keep)
}

func (q postQueue) Retry(ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error {
	if q.p.retry != nil {
		return q.p.retry(q.Queue, ctx, position, version, by)
	}
	return q.Queue.Retry(ctx, position, version, by)
}

func (q postQueue) Discard(ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error {
	if q.p.discard != nil {
		return q.p.discard(q.Queue, ctx, position, version, by)
	}
	return q.Queue.Discard(ctx, position, version, by)
}

func (q postQueue) Restore(ctx context.Context, messageID string, by yekbar.Actor) error {
	if q.p.restore != nil {
		return q.p.restore(q.Queue, ctx, messageID, by)
	}
	return q.Queue.Restore(ctx, messageID, by)
}

func (q postQueue) Rows(ctx context.Context, f outboxtable.Filter) iter.Seq2[*outboxtable.Row, error] {
	if q.p.filter != nil {
		q.p.filter(&f)
	}
	return q.Queue.Rows(ctx, f)
}

// posts makes a twist of an outbox.
func posts(wrong func(r *right, p *post)) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] {
		p := post{right: r}
		wrong(r, &p)
		return p
	}
}

// settles makes a twist that changes what is settled.
func settles(change func(*outboxtable.Settled)) func(*right, *instance) yekbar.Store[tx] {
	return posts(func(_ *right, p *post) {
		p.settle = func(q outboxtable.Queue, ctx context.Context, ss []outboxtable.Settled, keep bool) (int, error) {
			for i := range ss {
				change(&ss[i])
			}
			return q.Settle(ctx, ss, keep)
		}
	})
}
