package mqttbroker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// A story plays the check-ins of processes against a roster, by a clock of its own. The roster goes
// through its bookmark each time.
type story struct {
	*testing.T
	group     string
	now       time.Time
	bookmark  string
	behind    string             // the process that has a backlog
	processes map[string]*report // those that run
}

func newStory(t *testing.T, group string) *story {
	return &story{T: t, group: group, now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), processes: map[string]*report{}}
}

func (s *story) roster() *roster {
	_, r := parseRosters(s.bookmark, "server")
	return r
}

func (s *story) checkIn(id string) {
	s.now = s.now.Add(time.Millisecond)
	p := s.processes[id]
	p.Done = s.now
	if id == s.behind {
		p.Done = time.Time{}
	}
	p.watched = s.now.Sub(p.Connected)

	all, r := parseRosters(s.bookmark, "server")
	r.checkIn(*p, s.now)
	s.bookmark = all.bookmark()

	p.newSession = time.Time{}
	p.lostRunning = false
	p.probeMissing = false
}

// What a process finds when it connects.
func itsSession(*report)       {}
func noSession(p *report)      { p.newSession = p.Connected }
func noSubscription(p *report) { p.probeMissing = true }

func sessionLost(p *report) {
	p.newSession = p.Connected
	p.lostRunning = true
}

func (s *story) connect(id string, finds func(*report)) {
	s.now = s.now.Add(time.Second)
	s.processes[id] = &report{
		clientID: id, isConnected: true,
		entry: entry{Group: s.group, Filters: []string{"orders"}, State: running, Connected: s.now, Probed: s.group != ""},
	}
	finds(s.processes[id])
	s.checkIn(id)
}

// stop reports whether the process has left its group.
func (s *story) stop(id string) bool {
	p := s.processes[id]
	p.State = stopping
	s.checkIn(id)
	if p.Group == "" && s.roster().isNeeded(id, s.now) { // as HandOver waits
		s.now = s.now.Add(inTransit)
	}

	p.State = stopped
	if p.Group != "" && s.roster().mayLeave(id, s.now) {
		p.State = left
	}
	s.checkIn(id)
	s.kill(id)
	return p.State == left
}

func (s *story) kill(id string) { delete(s.processes, id) }

func (s *story) pass(d time.Duration) {
	for end := s.now.Add(d); s.now.Before(end); {
		s.now = s.now.Add(checkInEvery)
		for id := range s.processes {
			s.checkIn(id)
		}
	}
}

// want compares the losses so far with the beginnings of their sessions and causes.
func (s *story) want(losses ...string) {
	s.Helper()
	got := s.roster().Losses
	if !slices.EqualFunc(got, losses, func(l broker.Loss, want string) bool {
		return strings.HasPrefix(l.Partition+": "+l.Cause, "the session "+want)
	}) {
		s.Fatalf("the losses are %v, want %q", got, losses)
	}
}

const (
	gone      = ": the MQTT server no longer had it"
	forgotten = ": the MQTT server had forgotten"
	unread    = ": no other session gets them"
)

// twoReplicas begins a story in which a and b have run for a minute.
func twoReplicas(t *testing.T, group string) *story {
	s := newStory(t, group)
	s.connect("a", noSession)
	s.connect("b", noSession)
	s.pass(time.Minute)
	return s
}

func TestTheLossesOfReplicas(t *testing.T) {
	for name, play := range map[string]func(*story){
		"one is killed for good": func(s *story) {
			s.kill("b")
			s.pass(time.Hour)
			s.want()
		},
		"one returns without its session, before the other one": func(s *story) {
			s.stop("a")
			s.stop("b")
			s.connect("b", noSession)
			s.pass(5 * time.Minute)
			s.connect("a", itsSession)
			s.pass(time.Hour)
			s.want()
		},
		"the server loses both sessions": func(s *story) {
			s.connect("a", sessionLost)
			s.connect("b", sessionLost)
			s.pass(time.Hour)
			s.want("b" + gone)
		},
		"the server loses the session of the last one": func(s *story) {
			s.stop("b")
			s.connect("a", sessionLost)
			s.want("a" + gone)
		},
		"a deploy gives new client IDs, with an overlap": func(s *story) {
			s.connect("c", noSession)
			s.stop("a")
			s.stop("b")
			s.pass(time.Hour)
			s.want()
		},
		"a deploy gives new client IDs, with a gap": func(s *story) {
			s.stop("a")
			s.stop("b")
			s.connect("c", noSession)
			s.connect("d", noSession)
			s.pass(longestAbsence - time.Minute)
			s.want()
			s.pass(time.Hour)
			s.want("b" + unread)
		},
	} {
		t.Run(name, func(t *testing.T) { play(twoReplicas(t, "")) })
	}
}

func TestTheLossesOfAGroup(t *testing.T) {
	for name, play := range map[string]func(*story){
		"one leaves, and returns without its session": func(s *story) {
			s.stop("b")
			s.pass(time.Hour)
			s.connect("b", noSession)
			s.pass(time.Hour)
			s.want()
		},
		"one is killed for good": func(s *story) {
			s.kill("b")
			s.pass(longestAbsence - time.Minute)
			s.want()
			s.pass(time.Hour)
			s.want("b" + unread)
		},
		"both return from a long outage": func(s *story) {
			s.kill("a")
			s.kill("b")
			s.pass(time.Hour)
			s.connect("a", itsSession)
			s.pass(time.Minute)
			s.connect("b", itsSession)
			s.pass(time.Hour)
			s.want()
		},
		"the server forgets the subscriptions twice": func(s *story) {
			for range 2 {
				s.connect("a", noSubscription)
				s.connect("b", noSubscription)
				s.pass(time.Hour)
			}
			s.want("a"+forgotten, "a"+forgotten)
		},
		"a replica without the group replaces a killed member": func(s *story) {
			s.stop("a")
			s.group = ""
			s.connect("a", itsSession)
			s.pass(time.Minute)
			s.kill("b")
			s.pass(time.Hour)
			s.want()
		},
	} {
		t.Run(name, func(t *testing.T) { play(twoReplicas(t, "inventory")) })
	}
}

func TestOfTwoMembersThatStopTogetherOneStays(t *testing.T) {
	s := twoReplicas(t, "inventory")
	s.processes["a"].State = stopping
	s.checkIn("a")
	if !s.roster().mayLeave("a", s.now) {
		t.Error("the first member may not leave")
	}
	if s.stop("b") {
		t.Error("the second member has left too")
	}
}

func TestAMemberStaysIfTheOtherOneIsSilent(t *testing.T) {
	s := twoReplicas(t, "inventory")
	s.kill("b")
	s.pass(time.Minute)
	if s.stop("a") {
		t.Error("the member has left")
	}
}

// The server may have dropped messages from the session of a replica that is behind.
func TestAReplicaIsNeededUntilAnotherOneHasCaughtUp(t *testing.T) {
	s := twoReplicas(t, "")
	want := func(needed bool, when string) {
		t.Helper()
		if got := s.roster().isNeeded("a", s.now); got != needed {
			t.Errorf("%s, the replica is needed: %v", when, got)
		}
	}
	want(false, "while both keep up")

	s.behind = "b"
	s.pass(time.Minute)
	want(true, "while the other one is behind")

	s.behind = ""
	s.checkIn("b")
	want(true, "before it has handled what the other one may lack")
	s.now = s.now.Add(inTransit)
	s.checkIn("a")
	want(false, "after that")
}

func TestOnlyASessionOfOldCopiesIsOverdue(t *testing.T) {
	for group, want := range map[string]bool{"": true, "inventory": false} {
		s := twoReplicas(t, group)
		s.kill("b")
		s.pass(2 * time.Hour)
		if got := s.roster().isOverdue("b", time.Hour); got != want {
			t.Errorf("with the group %q, the absent session is overdue: %v", group, got)
		}

		s.stop("a")
		s.pass(2 * time.Hour)
		if s.roster().isOverdue("a", time.Hour) {
			t.Errorf("with the group %q, the session with unhandled messages is overdue", group)
		}
	}
}

func TestTheBookmarkStaysSmall(t *testing.T) {
	s := newStory(t, "")
	s.bookmark = "mqtt group"
	for i := range 4 * mostAbsent {
		s.connect(fmt.Sprint("inventory-5d8f7c9b6d-", i), noSession)
		if i > 0 {
			s.stop(fmt.Sprint("inventory-5d8f7c9b6d-", i-1))
		}
	}
	s.want()
	if len(s.bookmark) > 16<<10 {
		t.Errorf("the bookmark has %d bytes", len(s.bookmark))
	}
}

// The first process has no unhandled message when the second one connects. But one may be on its
// way, and the second session lacks it.
func TestAMessageOnItsWayIsNotTakenForHandled(t *testing.T) {
	s := newStory(t, "")
	s.connect("a", noSession)
	s.pass(time.Minute)
	s.connect("b", noSession)

	s.checkIn("a")
	if r := s.roster(); !r.mustFollow("b", 0, s.now) || !r.isNeeded("a", s.now) {
		t.Error("b may overtake a, or a may stop")
	}

	s.now = s.now.Add(inTransit)
	s.checkIn("a")
	if r := s.roster(); r.mustFollow("b", 0, s.now) || r.isNeeded("a", s.now) {
		t.Error("one process still waits for the other")
	}
}

func TestAMemberThatHasLeftItsGroupHasNoMessageOnItsWay(t *testing.T) {
	s := newStory(t, "inventory")
	s.connect("a", noSession)
	s.pass(time.Minute)
	s.connect("b", noSession)
	s.stop("a")
	s.pass(time.Hour)
	s.want()
}
