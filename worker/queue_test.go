package worker

import (
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
)

// Values of queue.shareKey.
const (
	followersWait      = false
	followersJoinBatch = true
)

// TestFollowersOfALostMessage lets the first message of a key lose its lease.
func TestFollowersOfALostMessage(t *testing.T) {
	for _, c := range []struct {
		name   string
		events []string // an ID is delivered; "lose": the running one loses its lease; "end": its attempt ends
		want   []string // the messages that run then
	}{
		{"they return to the broker with it", []string{"2", "lose", "end"}, nil},
		{"its new copy takes its place", []string{"2", "lose", "1", "end"}, []string{"1", "2"}},
		{"those that came after the loss have the broker's new order", []string{"lose", "2", "end"}, []string{"2"}},
		{"its new copy is lost too", []string{"2", "lose", "1", "end", "lose", "end"}, nil},
		{"a lost follower keeps no place in the new order", []string{"2", "3", "lose all", "2", "end", "1", "3"}, []string{"2", "1", "3"}},
	} {
		q := newQueue(followersWait)
		leases := map[*job]chan struct{}{}
		deliver := func(id string) {
			leaseLost := make(chan struct{})
			j := &job{message: &yekbar.Message{ID: id}, key: "A", leaseLost: leaseLost}
			leases[j] = leaseLost
			q.add(j)
		}
		next := func() batch {
			if q.idle() {
				return batch{}
			}
			return q.take(1)
		}

		deliver("1")
		running := next()
		for _, event := range c.events {
			switch event {
			case "lose":
				close(leases[running.jobs[0]])
			case "lose all":
				for _, leaseLost := range leases {
					close(leaseLost)
				}
			case "end":
				q.finish(running)
				running = next()
			default:
				deliver(event)
			}
		}

		var got []string
		for ; len(running.jobs) > 0; running = next() {
			got = append(got, running.jobs[0].message.ID)
			running.jobs[0].decision = acknowledge
			q.finish(running)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q run, want %q", c.name, got, c.want)
		}
	}
}

// A job near the delivery limit must not bring back followers whose leases were lost with their
// whole line. They would pass the first job, if that job is dropped.
func TestAJobNearTheLimitLeavesALostLineAlone(t *testing.T) {
	q := newQueue(followersJoinBatch)
	leaseLost := make(chan struct{})
	for _, id := range []string{"A-1", "A-2"} {
		q.add(&job{message: &yekbar.Message{ID: id}, key: "A", leaseLost: leaseLost})
	}
	running := q.take(1)
	close(leaseLost)

	again := &job{message: &yekbar.Message{ID: "A-1"}, key: "A"}
	again.nearLimit.Store(true)
	q.add(again)

	// The worker gives up storing the running job, so its lost lease counts again.
	running.jobs[0].nearLimit.Store(false)
	q.finish(running)

	if next := q.takeNearLimit().jobs[0]; next != again {
		t.Errorf("the next job is %s, want the new delivery of A-1", next.message.ID)
	}
}

// An earlier job of its key may have left the queue just before. Only a last delivery stays:
// out of order is better than lost.
func TestAJobNearTheLimitThatComesLostKeepsNoPlace(t *testing.T) {
	leaseLost := make(chan struct{})
	close(leaseLost)

	for _, last := range []bool{false, true} {
		j := &job{key: "A", leaseLost: leaseLost, lastDelivery: last}
		j.nearLimit.Store(true)
		if stays := len(newQueue(followersJoinBatch).add(j)) == 0; stays != last {
			t.Errorf("last delivery: %v, and it stays: %v", last, stays)
		}
	}
}

// One handler commits while another has just finished, and has not yet taken its next job.
func TestAJobIsClaimedAheadOnce(t *testing.T) {
	q := newQueue(followersWait)
	for _, id := range []string{"1", "2", "3", "4"} {
		q.add(&job{message: &yekbar.Message{ID: id}})
	}

	first := q.take(1)
	q.take(1)
	first.ahead = q.takeAhead()
	q.finish(first)

	ahead := q.takeAhead().message.ID
	next := q.take(1).jobs[0].message.ID
	if ahead != "4" || next != "3" {
		t.Errorf("%s is claimed ahead, and %s runs next; want 4 and 3", ahead, next)
	}
}

// The worker reads the held keys between receiving a job and adding it.
func TestAnArrivingJobFollowsItsKeyBackToTheBroker(t *testing.T) {
	q := newQueue(followersWait)
	first := &job{key: "k"}
	second := &job{key: "k"}
	q.add(first)
	running := q.take(1)
	allAdded := q.arriving()
	first.decision = giveBack(0)
	q.finish(running)

	// If the second job stayed, it would be parked in front of the first.
	second.nearLimit.Store(true)
	if out := q.add(second); len(out) != 1 || second.decision != giveBack(0) {
		t.Error("the second job of the key stays, although the first went back")
	}
	if len(q.add(&job{key: "other"})) > 0 {
		t.Error("a job of another key goes back")
	}

	allAdded()
	if len(q.add(&job{key: "k"})) > 0 {
		t.Error("the next delivery of the key goes back too")
	}
}

// Only a job that was received after the loss of its line has the broker's new order.
func TestALeaseEndsWhileTheNextJobOfItsKeyArrives(t *testing.T) {
	for events, stays := range map[string]bool{
		"lose arrive add end": true,
		"lose arrive end add": true,
		"arrive lose add end": false,
		"arrive lose end add": false,
	} {
		q := newQueue(followersWait)
		leaseLost := make(chan struct{})
		second := &job{key: "k"}
		q.add(&job{key: "k", leaseLost: leaseLost})
		running := q.take(1)

		for event := range strings.FieldsSeq(events) {
			switch event {
			case "lose":
				close(leaseLost)
			case "arrive":
				q.arriving()
			case "add":
				q.add(second)
			case "end":
				q.finish(running)
			}
		}

		if got := second.decision == untried; got != stays {
			t.Errorf("%s: the second job stays: %v, want %v", events, got, stays)
		}
	}
}
