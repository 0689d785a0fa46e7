package outbox

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

type noPublisher struct{}

func (noPublisher) Publish(context.Context, []*yekbar.Message) error { return nil }
func (noPublisher) MaxSize() int                                     { return 0 }
func (noPublisher) Close(context.Context) error                      { return nil }

// A relay has lane 1. Its scan has come to position 100, and is placing the rows
// after that.
func TestChoosePlacement(t *testing.T) {
	ours := outboxtable.Lane{Number: 1, Token: 5}
	for _, c := range []struct {
		name   string
		row    outboxtable.Row // of the key k and the topic t in lane 1, unless it says otherwise
		change func(l *loop, d *destination, s *sequence)
		want   placement
	}{
		{name: "a new row", row: outboxtable.Row{Position: 101}, want: accept},
		{name: "one that was committed late", row: outboxtable.Row{Position: 50}, want: accept},
		{name: "of a lane that the relay had earlier", row: outboxtable.Row{Position: 101, Lane: outboxtable.Lane{Number: 1, Token: 4}}, want: ignore},
		{name: "of a lane that it gives back", row: outboxtable.Row{Position: 101}, change: func(l *loop, _ *destination, _ *sequence) { l.lanes[1].leaving = true }, want: ignore},
		{name: "in memory already", row: outboxtable.Row{Position: 101}, change: func(l *loop, _ *destination, _ *sequence) { l.entries[101] = &entry{} }, want: ignore},
		{name: "its key fails", row: outboxtable.Row{Position: 101}, change: func(l *loop, _ *destination, _ *sequence) { l.failing["k"] = 1 }, want: ignore},
		{name: "the row before it is in memory", row: outboxtable.Row{Position: 101, Before: 50}, change: func(l *loop, _ *destination, _ *sequence) { l.entries[50] = &entry{} }, want: accept},
		{name: "the row before it was left in the table", row: outboxtable.Row{Position: 101, Before: 50}, change: func(l *loop, _ *destination, _ *sequence) { l.leftInTable.add(50) }, want: accept},
		{name: "the row before it is unknown", row: outboxtable.Row{Position: 101, Before: 50}, want: readKeyAgain},
		{name: "its sequence has earlier rows in the table", row: outboxtable.Row{Position: 101}, change: func(_ *loop, _ *destination, s *sequence) { s.leaveAfter(60) }, want: waitForKey},
		{name: "its sequence has its part of the room", row: outboxtable.Row{Position: 101}, change: func(_ *loop, d *destination, s *sequence) { s.entries = make([]*entry, d.rowsPerKey()) }, want: waitForKey},
		{name: "the scan has not come so far", row: outboxtable.Row{Position: 101}, change: func(_ *loop, d *destination, _ *sequence) { d.advancing = false }, want: waitForScan},
		{name: "and a fetch of its key reads it", row: outboxtable.Row{Position: 101}, change: func(_ *loop, d *destination, s *sequence) { d.advancing, s.fetching = false, true }, want: accept},
		{name: "its topic is unavailable", row: outboxtable.Row{Position: 101}, change: func(_ *loop, d *destination, _ *sequence) { d.topics["t"] = &topic{backoff: backoff{failures: 1}} }, want: waitForTopic},
		{name: "and the relay needs a row to try with", row: outboxtable.Row{Position: 101}, change: func(_ *loop, d *destination, _ *sequence) {
			d.topics["t"] = &topic{backoff: backoff{failures: 1}, admitsOne: true}
		}, want: accept},
		{name: "another topic is unavailable", row: outboxtable.Row{Position: 101}, change: func(_ *loop, d *destination, _ *sequence) { d.topics["u"] = &topic{backoff: backoff{failures: 1}} }, want: accept},
		{name: "there is no room", row: outboxtable.Row{Position: 101}, change: func(_ *loop, d *destination, _ *sequence) { d.rows = d.capacity }, want: stopScan},
		{name: "nor bytes", row: outboxtable.Row{Position: 101}, change: func(_ *loop, d *destination, _ *sequence) { d.bytes = bytesInMemory }, want: stopScan},
	} {
		t.Run(c.name, func(t *testing.T) {
			config := RelayConfig{}.withDefaults()
			d := newDestination(broker.Publisher(noPublisher{}), "*", config)
			l := newLoop(&Relay{config: config, destinations: []*destination{d}, fallback: d})
			l.lanes[1] = &lane{Lane: ours}
			d.cursor, d.advancing = 100, true
			s := d.sequence("k", ours)
			row := c.row
			if row.Message.Topic, row.Message.OrderingKey = "t", "k"; row.Lane == (outboxtable.Lane{}) {
				row.Lane = ours
			}
			if c.change != nil {
				c.change(l, d, s)
			}
			if got := l.choosePlacement(&row, d, s); got != c.want {
				t.Errorf("the placement is %d, want %d", got, c.want)
			}
		})
	}
}

// A pageQueue lists one page, whatever it is asked for.
type pageQueue struct {
	outboxtable.Queue
	page outboxtable.Page
}

func (q pageQueue) Next(context.Context, []outboxtable.Lane, int64, int) (outboxtable.Page, error) {
	return q.page, nil
}

func (q pageQueue) LastPosition(context.Context) (int64, error) { return 0, nil }

// A relay gets lanes while it is listing rows of its other lanes. The cursor must not
// pass the new lanes' rows.
func TestNewLanesDuringAScan(t *testing.T) {
	for _, newLanes := range []bool{false, true} {
		config := RelayConfig{}.withDefaults()
		d := newDestination(noPublisher{}, "*", config)
		l := newLoop(&Relay{queue: &laneWatch{Queue: pageQueue{page: outboxtable.Page{Last: 50}}}, config: config, destinations: []*destination{d}, fallback: d})
		l.ctx = t.Context()
		l.working = t.Context()
		l.scan([]outboxtable.Lane{{Number: 1}}, 0, func(outboxtable.Page, error) {})
		want := int64(50)
		if newLanes {
			l.startOver()
			want = 0
		}
		(<-l.events)()
		if d.cursor != want {
			t.Errorf("new lanes: %v; the cursor is at position %d, want %d", newLanes, d.cursor, want)
		}
	}
}

// A message breaks its receiver until it is dead. Then nothing about its topic is
// left to remember.
func TestTopicIsForgottenAfterADeadMessage(t *testing.T) {
	config := RelayConfig{MaxAttempts: 1, Logger: slog.New(slog.DiscardHandler)}.withDefaults()
	d := newDestination(noPublisher{}, "*", config)
	l := newLoop(&Relay{config: config, destinations: []*destination{d}, fallback: d})
	ours := outboxtable.Lane{Number: 1, Token: 5}
	l.lanes[1] = &lane{Lane: ours}
	e := &entry{Row: &outboxtable.Row{Position: 7, Lane: ours, Message: yekbar.Message{ID: "m", Topic: "t"}}, to: d, complete: true}
	answer := func(err error) {
		l.publishing[1]++
		d.trials.lastWasConfirmed = true
		l.handleResults(d, &publishCall{entries: []*entry{e}, isTrial: true, began: time.Now()}, err)
	}
	answer(broker.ErrOutage)
	d.topics["t"].answered = time.Now().Add(time.Second) // another message gets through
	answer(broker.ErrOutage)
	if len(l.results) != 1 || !l.results[0].Dead {
		t.Fatalf("the results are %+v, want a dead message", l.results)
	}
	l.topicAvailable(d, "t", d.topics["t"])
	if len(d.topics) > 0 {
		t.Errorf("the destination remembers %d topics, want none", len(d.topics))
	}
}

func TestPositions(t *testing.T) {
	set, want := positions{}, map[int64]bool{}
	r := rand.New(rand.NewPCG(1, 1))
	for range 10_000 {
		p := r.Int64N(3 * blockSize)
		if r.IntN(2) == 0 {
			set.add(p)
			want[p] = true
		} else {
			set.remove(p)
			delete(want, p)
		}
	}
	for p := range int64(3 * blockSize) {
		if set.has(p) != want[p] {
			t.Fatalf("position %d: %v, want %v", p, set.has(p), want[p])
		}
		set.remove(p)
	}
	if len(set) > 0 {
		t.Errorf("an empty set has %d blocks", len(set))
	}
}

// Rechecks begin at 0 or where the front was half a minute ago, and pause for
// longer the longer they take.
func TestRecheckPauses(t *testing.T) {
	now := time.Unix(1000, 0)
	var r recheck
	begins := func(want int64) {
		t.Helper()
		if after, due := r.next(1000, now); !due || after != want {
			t.Fatalf("a recheck after position %d, %v; want %d", after, due, want)
		}
	}
	rests := func() {
		t.Helper()
		if after, due := r.next(1000, now); due {
			t.Fatalf("a recheck after position %d, want none", after)
		}
	}
	rests() // nothing was listed
	r.listed(500, now)
	now = now.Add(markEvery + 1)
	r.listed(1000, now)
	begins(0)
	r.read(outboxtable.Page{Last: 600, More: true}, time.Second, now)
	begins(600)
	r.read(outboxtable.Page{Last: 1000}, time.Second, now)
	r.listed(1000, now)
	rests()
	now = now.Add(recentPauseFactor * 2 * time.Second)
	begins(500)
	r.read(outboxtable.Page{Last: 1000}, time.Second, now)
	r.listed(1000, now)
	now = now.Add((wholePauseFactor - recentPauseFactor) * 2 * time.Second)
	begins(0)
}

// The rows of an unavailable topic are dropped from memory. Of one key an earlier row
// was committed late, and was not read yet. It must still be read first.
func TestLateRowOfAnUnavailableTopic(t *testing.T) {
	config := RelayConfig{}.withDefaults()
	d := newDestination(noPublisher{}, "*", config)
	l := newLoop(&Relay{config: config, destinations: []*destination{d}, fallback: d})
	ours := outboxtable.Lane{Number: 1, Token: 5}
	l.lanes[1] = &lane{Lane: ours}
	d.cursor = 100
	for i := range int64(rowsForProbes + 2) {
		row := &outboxtable.Row{Position: 10 + i, Lane: ours, Complete: true}
		row.Message.Topic, row.Message.OrderingKey = "t", fmt.Sprint("key-", i)
		l.place(row)
	}
	late, other := d.sequences["key-4"], d.sequences["key-5"]
	l.leaveRest(late, 0)
	unavailable := &topic{backoff: backoff{failures: dropAfterFailures}}
	d.topics["t"] = unavailable
	l.dropTopic(d, "t", unavailable)
	if other.awaits != unavailable || other.readTo != 14 || len(other.entries) > 0 {
		t.Errorf("a key without a late row awaits %v after position %d", other.awaits, other.readTo)
	}
	if late.awaits != nil || late.readTo != 0 || !late.inFetchQueue {
		t.Errorf("the key with a late row awaits %v after position %d; want it to be read from its beginning", late.awaits, late.readTo)
	}
}
