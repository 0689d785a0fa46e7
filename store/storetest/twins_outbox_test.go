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
	"github.com/yekbar-go/yekbar/outbox"
)

// A mailer is a session under another hand; what is nil is right.
type mailer struct {
	outbox.Session
	add          func(ctx context.Context, s outbox.Session, a outbox.Addition) error
	installation func() string
	forgetful    bool // it takes each session for another transaction
}

func (m mailer) AddOutbox(ctx context.Context, a outbox.Addition) error {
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
			m := mailer{Session: s.(outbox.Session)}
			wrong(r, &m)
			return m, nil
		}}
	}
}

// outboxSQL stands for the SQL statement, with a mistake. The suite's payloads are their IDs.
func (r *right) outboxSQL(mistake func(*outbox.Addition)) func(context.Context, tx, string, string, string, string) error {
	return func(ctx context.Context, t tx, topic, key, payload, _ string) error {
		s, err := r.Bind(t)
		if err != nil {
			return err
		}
		a := outbox.Addition{Messages: []*yekbar.Message{{ID: payload, Topic: topic, OrderingKey: key, Payload: []byte(payload)}}, Ordered: true}
		mistake(&a)
		return s.(outbox.Session).AddOutbox(ctx, a)
	}
}

func wrongSQL(mistake func(*outbox.Addition)) func(*right, *instance) yekbar.Store[tx] {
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
		wrongSQL(func(a *outbox.Addition) { a.Messages[0].OrderingKey += " " })},
	{"takes no lock in SQL", []string{"outbox: SQL and Go wait for each other when they add in order"},
		wrongSQL(func(a *outbox.Addition) { a.Ordered = false })},
	{"adds to the outbox in a transaction of its own", []string{
		"outbox: messages are added if, and only if, the transaction commits", "outbox: messages in a transaction that the store did not begin", "outbox: a lower position that commits later is found",
		"outbox: adding to an ended transaction fails", "outbox: a commit with messages rings the bell"},
		mails(func(r *right, m *mailer) {
			m.add = func(ctx context.Context, _ outbox.Session, a outbox.Addition) error {
				t, err := r.mem.Load().Begin(ctx)
				if err != nil {
					return err
				}
				s, err := r.Bind(t)
				if err != nil {
					return err
				}
				return errors.Join(s.(outbox.Session).AddOutbox(ctx, a), t.Commit(ctx))
			}
		})},
	{"doesn't know a transaction again", []string{"outbox: a transaction can't give one ID to two messages"},
		mails(func(_ *right, m *mailer) { m.forgetful = true })},
	{"rings another bell", []string{"outbox: a commit with messages rings the bell"},
		posts(func(_ *right, p *post) { p.bell = &outbox.Bell{} })},
	{"sends at once what has a time", []string{"outbox: a scheduled message waits until its time"},
		mails(func(_ *right, m *mailer) {
			m.add = func(ctx context.Context, s outbox.Session, a outbox.Addition) error {
				a.NotBefore = time.Time{}
				return s.AddOutbox(ctx, a)
			}
		})},
	{"measures a delay by the program's clock", []string{"outbox: only the database's clock measures a delay"},
		mails(func(_ *right, m *mailer) {
			m.add = func(ctx context.Context, s outbox.Session, a outbox.Addition) error {
				a.After = 0
				return s.AddOutbox(ctx, a)
			}
		})},
	{"adds ordered without waiting", []string{"outbox: adding in order waits for other transactions of the key"},
		mails(func(_ *right, m *mailer) {
			m.add = func(ctx context.Context, s outbox.Session, a outbox.Addition) error {
				a.Ordered = false
				return s.AddOutbox(ctx, a)
			}
		})},
	{"makes up an installation's ID each time", []string{"the installation's ID never changes"},
		mails(func(_ *right, m *mailer) { m.installation = rand.Text })},
}

// A fullQueue is what a memstore's queue is.
type fullQueue interface {
	outbox.Queue
	outbox.BacklogQueue
	outbox.OperatorQueue
	outbox.RestoreQueue
}

// A post is the right store with another outbox; what is nil is right.
type post struct {
	*right
	bell         *outbox.Bell
	lease        func(q fullQueue, ctx context.Context, relay string, release []int, d time.Duration) (outbox.Leases, error)
	next         func(q fullQueue, ctx context.Context, lanes []outbox.Lane, after int64, limit int) (outbox.Page, error)
	endless      bool // NextComplete ignores where the backlog ends
	wakesAnyLane bool // Wake ignores the leases
	wake         func(outbox.Woken) outbox.Woken
	read         func(*outbox.Row)
	settle       func(q fullQueue, ctx context.Context, ss []outbox.Settled, keep bool) (int, error)
	retry        func(q fullQueue, ctx context.Context, position int64, by yekbar.Actor) error
	discard      func(q fullQueue, ctx context.Context, position int64, by yekbar.Actor) error
	restore      func(q fullQueue, ctx context.Context, messageID string, by yekbar.Actor) error
	filter       func(*outbox.Filter)
}

func (p post) OutboxBell() *outbox.Bell {
	if p.bell != nil {
		return p.bell
	}
	return p.right.OutboxBell()
}

func (p post) OutboxQueue() outbox.Queue { return postQueue{p.right.OutboxQueue().(fullQueue), p} }

type postQueue struct {
	fullQueue
	p post
}

func (q postQueue) Lease(ctx context.Context, relay string, release []int, d time.Duration) (outbox.Leases, error) {
	if q.p.lease != nil {
		return q.p.lease(q.fullQueue, ctx, relay, release, d)
	}
	return q.fullQueue.Lease(ctx, relay, release, d)
}

func (q postQueue) Next(ctx context.Context, lanes []outbox.Lane, after int64, limit int) (outbox.Page, error) {
	if q.p.next != nil {
		return q.p.next(q.fullQueue, ctx, lanes, after, limit)
	}
	return q.fullQueue.Next(ctx, lanes, after, limit)
}

func (q postQueue) NextComplete(ctx context.Context, lanes []outbox.Lane, after, last int64, limit int) (outbox.Page, error) {
	if q.p.endless {
		last = math.MaxInt64
	}
	return q.fullQueue.NextComplete(ctx, lanes, after, last, limit)
}

func (q postQueue) Wake(ctx context.Context, lanes []outbox.Lane) (outbox.Woken, error) {
	if q.p.wakesAnyLane {
		lanes = slices.Clone(lanes)
		for i := range lanes {
			lanes[i].Token = 0
		}
	}
	woken, err := q.fullQueue.Wake(ctx, lanes)
	if q.p.wake != nil {
		woken = q.p.wake(woken)
	}
	return woken, err
}

func (q postQueue) Read(ctx context.Context, listed []*outbox.Row) ([]*outbox.Row, error) {
	rows, err := q.fullQueue.Read(ctx, listed)
	for _, row := range rows {
		if q.p.read != nil {
			q.p.read(row)
		}
	}
	return rows, err
}

func (q postQueue) Settle(ctx context.Context, ss []outbox.Settled, keep bool) (int, error) {
	if q.p.settle != nil {
		ss = slices.Clone(ss)
		for i := range ss {
			row := *ss[i].Row
			ss[i].Row = &row
		}
		return q.p.settle(q.fullQueue, ctx, ss, keep)
	}
	return q.fullQueue.Settle(ctx, ss, keep)
}

func (q postQueue) Retry(ctx context.Context, position int64, by yekbar.Actor) error {
	if q.p.retry != nil {
		return q.p.retry(q.fullQueue, ctx, position, by)
	}
	return q.fullQueue.Retry(ctx, position, by)
}

func (q postQueue) Discard(ctx context.Context, position int64, by yekbar.Actor) error {
	if q.p.discard != nil {
		return q.p.discard(q.fullQueue, ctx, position, by)
	}
	return q.fullQueue.Discard(ctx, position, by)
}

func (q postQueue) Restore(ctx context.Context, messageID string, by yekbar.Actor) error {
	if q.p.restore != nil {
		return q.p.restore(q.fullQueue, ctx, messageID, by)
	}
	return q.fullQueue.Restore(ctx, messageID, by)
}

func (q postQueue) Rows(ctx context.Context, f outbox.Filter) iter.Seq2[*outbox.Row, error] {
	if q.p.filter != nil {
		q.p.filter(&f)
	}
	return q.fullQueue.Rows(ctx, f)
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
func settles(change func(*outbox.Settled)) func(*right, *instance) yekbar.Store[tx] {
	return posts(func(_ *right, p *post) {
		p.settle = func(q fullQueue, ctx context.Context, ss []outbox.Settled, keep bool) (int, error) {
			for i := range ss {
				change(&ss[i])
			}
			return q.Settle(ctx, ss, keep)
		}
	})
}
