package outbox

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// One relay may be cut off from a destination that the others reach. Its lanes would then wait for
// the whole outage. A relay can't ask the others, so it tries them:
//
//  1. After cutOffAfter without an answer it stands aside: it gives all its lanes back, and no
//     longer counts as a relay. Before that it notes the rows that wait for the destination.
//  2. It looks at the waiting rows again and again. If some have left the table, another relay can
//     publish.
//  3. It returns if all of them still wait, or if nobody takes the lanes. It also returns after
//     longestAside, because only a message of its own can show that its outage is over.
//
// It stands aside again only if a waiting row has left. So while all relays are cut off, each one
// tries the others once, and then keeps its share. If one relay alone then gets its connection back,
// and none of the waiting rows is in its share, those rows wait for their own relay.

const (
	// cutOffAfter is also the time that the other relays get to publish a waiting row.
	cutOffAfter  = 10 * time.Second
	longestAside = 5 * time.Minute

	// rowsPerLook is how many rows one look examines.
	rowsPerLook = 1000
)

// An aside is the state of a relay that stands aside.
type aside struct {
	from      *destination
	began     time.Time
	left      time.Time // when the relay gave its lanes back; zero: it is still doing so
	helped    bool      // a row that waited is gone: another relay has published it, or a person has discarded it
	freeSince freeSince
}

// A backlogWatch follows the rows that wait for a destination's unavailable topics, in all lanes.
type backlogWatch struct {
	after   int64   // the next look begins behind this position
	waiting []int64 // the positions that the last look has found
	lookAt  time.Time
}

// standAside is called for a destination that has not answered for cutOffAfter.
func (l *loop) standAside(d *destination) {
	isAlone := l.share == outboxtable.Lanes
	hasTried := d.backlog != nil
	if isAlone || hasTried || l.aside != nil {
		return
	}

	// Rows for other destinations may have waited much longer. The looks begin behind them.
	first := int64(0)
	for position, e := range l.entries {
		if e.to == d {
			first = lower(first, position)
		}
	}
	if first > 0 {
		l.aside = &aside{from: d, began: time.Now()}
		d.backlog = &backlogWatch{after: first - 1}
	}
}

// mayPublish is false while the relay hands its lanes over. Afterwards its probes find no row, which
// ends the outage for Health. That must wait until a waiting row is known to be gone.
func (l *loop) mayPublish() bool {
	return l.aside == nil || (l.aside.helped && !l.aside.left.IsZero())
}

// stayAside takes the place of lease while the relay stands aside.
func (l *loop) stayAside(now time.Time) {
	a := l.aside
	switch {
	case a.left.IsZero():
		l.leave()
	case now.Sub(a.left) >= longestAside:
		l.comeBack("the destination may be available again")
	case a.freeSince.longerThan(l.timeToTakeLanes()):
		l.comeBack("no other relay takes the lanes")
	}
}

// timeToTakeLanes is how long a running relay may need to notice free lanes, and to lease them.
func (l *loop) timeToTakeLanes() time.Duration {
	return min(l.config.PollMax, l.config.Lease/3) + 2*repeatAfter
}

// leave gives all lanes back, as soon as the running calls of Publish have their results recorded.
// Otherwise the next relay would publish the same messages again. It doesn't wait long for a
// destination that doesn't answer, whose messages must be published again anyway.
func (l *loop) leave() {
	isAwaited := func(d *destination) bool {
		return d.calls > 0 && (d.unavailable == 0 || time.Since(l.aside.began) < stopGrace)
	}
	busy := slices.ContainsFunc(l.destinations, isAwaited) || len(l.results) > 0 || l.recording
	if busy {
		l.lease(time.Now())
		return
	}

	hasNotedRows := !l.aside.from.backlog.lookAt.IsZero()
	if l.leasing || !hasNotedRows {
		return
	}

	l.leaveLanes(func() {
		l.aside.left = time.Now()
		l.aside.from.backlog.lookAt = l.nextLookAt()
		l.config.Logger.Info("yekbar/outbox: the relay has given its lanes back, because other relays may reach the destination",
			"relay", l.config.Name, "destination", l.aside.from.name)
	})
}

// comeBack lets the relay lease its share again.
func (l *loop) comeBack(why string) {
	if l.aside.helped {
		l.aside.from.backlog = nil
	}
	l.aside = nil
	l.leaseAt = time.Now()
	l.lease(l.leaseAt)
	l.config.Logger.Info("yekbar/outbox: the relay leases its share again", "relay", l.config.Name, "reason", why)
}

func (l *loop) nextLookAt() time.Time { return time.Now().Add(l.timeToTakeLanes() + cutOffAfter) }

// lookAtBacklog lists the waiting rows of all lanes, if a look is due for the destination.
func (l *loop) lookAtBacklog(d *destination, now time.Time) {
	watch := d.backlog
	if watch == nil || l.leasing || now.Before(watch.lookAt) {
		return
	}

	lanes := make([]outboxtable.Lane, outboxtable.Lanes)
	for number := range lanes {
		lanes[number].Number = number
	}

	// A look decides about the leases, so it doesn't run beside a call that changes them.
	l.leasing = true
	l.call(func() func() {
		var page outboxtable.Page
		err := l.ask(callLease, func(ctx context.Context) (err error) {
			page, err = l.queue.Next(ctx, lanes, watch.after, rowsPerLook)
			return err
		})

		return func() {
			l.leasing = false
			if l.answered(callLease, err) && d.backlog == watch {
				l.judgeBacklog(d, page)
			}
		}
	})
}

// judgeBacklog compares the answer of a look with that of the last one.
func (l *loop) judgeBacklog(d *destination, page outboxtable.Page) {
	watch := d.backlog
	watch.lookAt = l.nextLookAt()

	before := watch.waiting
	watch.waiting = nil
	for _, row := range page.Rows {
		if !d.available(row) {
			watch.waiting = append(watch.waiting, row.Position)
		}
	}
	if len(watch.waiting) == 0 {
		watch.after = page.Last
	}

	someHaveLeft := slices.ContainsFunc(before, func(p int64) bool { return !slices.Contains(watch.waiting, p) })
	allStillWait := len(before) > 0 && !someHaveLeft

	isAside := l.aside != nil && l.aside.from == d
	switch {
	case !isAside && !allStillWait:
		d.backlog = nil
	case isAside && (someHaveLeft || len(watch.waiting) == 0):
		l.aside.helped = true
	case isAside && allStillWait && l.othersHadTime():
		l.comeBack("the other relays don't publish these messages either")
	}
}

// othersHadTime reports whether rows that still wait show that no other relay can publish them.
//
// Among three or more relays, the rows may belong to a second one that is cut off. It stands aside
// when its call of Publish ends, within RelayConfig.Lease. If this relay came back before that, the
// two would take turns for ever.
func (l *loop) othersHadTime() bool {
	if l.aside.left.IsZero() {
		return false
	}
	secondMayFollow := l.aside.helped && l.share < outboxtable.Lanes/2
	return !secondMayFollow || time.Since(l.aside.left) > l.config.Lease+cutOffAfter
}
