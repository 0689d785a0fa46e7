package mqttbroker

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// An MQTT server tells a client nothing about other sessions, and little about its own. So the
// sources of a consumer keep a roster of their sessions in the database. This file has the roster's
// rules, without I/O. check_in.go reads and writes it.
//
// Without a group, each session gets every message. A session that is lost is then no loss, if
// another one has had the subscription meanwhile. The roster knows the time up to which all messages
// are handled. If a session began after that time, there is a gap, and an older session must fill it.
//
// In a group, each member has a share of the messages that no other member gets. So each lost
// subscription is a loss, unless the member has left the group.

const (
	// runsWithin is how long after its last check-in a process counts as running.
	runsWithin = 3 * checkInEvery
	// busyWithin is the same for a process that is known to get messages with ordering keys.
	busyWithin = 3 * time.Second
	// inTransit is how long a message may take from the server to a process that is not behind. It
	// also covers the error in turning the process's times into the database's.
	inTransit = time.Second
	// longestAbsence is how long messages may wait in a session without a process, before the
	// other processes report them. A deploy or a restart takes less.
	longestAbsence = 10 * time.Minute
	// mostAbsent and mostServers limit the size of the bookmark, if client IDs or addresses change often.
	mostAbsent  = 50
	mostServers = 4
)

// Causes of losses.
const (
	sessionGone = "the MQTT server no longer had it, and has dropped whatever was waiting or was published meanwhile"
	shareGone   = "the MQTT server had forgotten its shared subscription, as Mosquitto does in a restart, and has dropped whatever was published meanwhile. Leave out group: an ordinary subscription survives a restart"
	abandoned   = "no other session gets them, and no process has read it since %s. Start a process with that client ID before the session expires"
)

// A roster has the sessions of one consumer on one server. Times are by the database's clock.
type roster struct {
	Sessions map[string]entry `json:"sessions"` // by client ID
	// Complete is the time before which each published message is handled, or reported as lost.
	Complete time.Time `json:"complete,omitzero"`
	// ForgottenAt is when a member last reported that the server had forgotten its subscription.
	ForgottenAt time.Time `json:"forgotten_at,omitzero"`
	// Losses stay here until a worker has stored them, so that a kill hides none.
	Losses []broker.Loss `json:"losses,omitempty"`
}

// An entry describes a session.
type entry struct {
	Group   string   `json:"group,omitempty"`
	Filters []string `json:"filters"`
	// Leftovers are subscriptions of an earlier configuration that are not ended yet.
	Leftovers []string `json:"leftovers,omitempty"`
	Probed    bool     `json:"probed,omitempty"` // the session has the probes of probe.go
	State     phase    `json:"state"`
	// Excused says that no message depends on the absent session, or that this was reported.
	Excused bool `json:"excused,omitempty"`

	Since     time.Time `json:"since"`              // it has been subscribed without a break since then
	Done      time.Time `json:"done,omitzero"`      // it has no unhandled message that was published before then
	Connected time.Time `json:"connected,omitzero"` // when its process subscribed on its last connection
	Steady    time.Time `json:"steady,omitzero"`    // it has kept up since then, so it was not full; zero while it is behind
	Seen      time.Time `json:"seen,omitzero"`      // the last check-in of a connected process
}

// A phase is what the process of a session has last said of itself.
type phase string

const (
	running  phase = "running"
	stopping phase = "stopping"
	stopped  phase = "stopped"
	left     phase = "left" // it has stopped, and its session has neither messages nor subscriptions
)

// A report is what a process brings to a check-in.
type report struct {
	clientID string
	entry    // without Since, Steady, Seen and Excused
	// isConnected says that the process has its subscription right now.
	isConnected bool
	// watched is for how long the process has had both the server and the database. Other
	// processes may have been kept away before that.
	watched time.Duration

	newSession   time.Time // when the source subscribed in a new session; zero if it has the recorded one
	lostRunning  bool      // the server lost the session while this process ran
	probeMissing bool
}

// checkIn records a report, and adds the losses that it shows to r.Losses.
func (r *roster) checkIn(p report, now time.Time) {
	previous, known := r.Sessions[p.clientID]
	forgotten := previous.Probed && p.probeMissing && p.newSession.IsZero()
	rejoined := previous.State == left && p.State != left

	own := p.entry
	own.Since = previous.Since
	own.Seen = previous.Seen
	own.Steady = p.Done
	if !p.Done.IsZero() && previous.Steady.After(p.Connected) {
		own.Steady = previous.Steady
	}

	// A process knows only when messages have arrived. But one that has left gets no more.
	if !p.Done.IsZero() && p.State != left {
		own.Done = p.Done.Add(-inTransit)
	}
	if p.isConnected {
		own.Seen = now
	}
	switch {
	case !p.newSession.IsZero():
		own.Since = p.newSession
	case !known, forgotten, rejoined:
		own.Since = p.Connected
	default:
		own.Done = latest(own.Done, previous.Done)
	}
	r.Sessions[p.clientID] = own

	// All members find their subscriptions forgotten, and the first one reports it.
	switch {
	case r.Complete.IsZero():
		r.Complete = own.Since
	case !previous.hasShare():
		// Only a gap can be a loss.
	case !p.newSession.IsZero():
		r.addLoss(p.clientID, own.Since, sessionGone)
		r.Complete = latest(r.Complete, own.Since)
	case forgotten && !r.ForgottenAt.After(previous.Seen):
		r.addLoss(p.clientID, own.Since, shareGone)
		r.Complete = latest(r.Complete, own.Since)
		r.ForgottenAt = now
	}

	r.findAbandonedShares(p, now)
	r.judgeGap(p, now)
	if !own.Since.After(r.Complete) {
		r.Complete = latest(r.Complete, own.Done)
	}
	r.forgetOldest(now)
}

// findAbandonedShares reports the members that go on getting a share, and have no process.
func (r *roster) findAbandonedShares(p report, now time.Time) {
	own := r.Sessions[p.clientID]
	for id, other := range r.Sessions {
		if id == p.clientID || !other.hasShare() || other.runs(now) {
			continue
		}

		getsItsMessages := own.Group != other.Group && !own.Since.After(other.Done)
		switch {
		case getsItsMessages:
			r.excuse(id)
		case p.hasWaitedFor(other, now):
			r.reportAbandoned(id)
			r.Complete = latest(r.Complete, own.Since)
		}
	}
}

// judgeGap reports the gap before the reporter's session, once no other session is likely to fill it.
func (r *roster) judgeGap(p report, now time.Time) {
	own := r.Sessions[p.clientID]
	if !own.Since.After(r.Complete) {
		return
	}

	var absent []string
	for id, other := range r.Sessions {
		if !r.canFillGap(other) {
			continue
		}

		// A server that loses the session of a running process has probably lost all sessions.
		mayReturn := !p.lostRunning && !p.hasWaitedFor(other, now)
		if other.runs(now) || mayReturn {
			return
		}
		absent = append(absent, id)
	}

	// The session that was read last has the fewest copies.
	if len(absent) > 0 && !p.lostRunning {
		r.reportAbandoned(slices.MaxFunc(absent, r.bySeen))
	} else {
		r.addLoss(p.clientID, own.Since, sessionGone)
	}
	for _, id := range absent {
		r.excuse(id)
	}
	r.Complete = own.Since
}

// canFillGap reports whether a session has the first messages that are not known to be handled.
func (r *roster) canFillGap(e entry) bool {
	return e.State != left && !e.Excused && !e.Since.After(r.Complete)
}

func (p report) hasWaitedFor(other entry, now time.Time) bool {
	return min(p.watched, now.Sub(other.Seen)) >= longestAbsence
}

func (r *roster) reportAbandoned(clientID string) {
	seen := r.Sessions[clientID].Seen
	r.addLoss(clientID, seen, fmt.Sprintf(abandoned, seen.UTC().Format(time.RFC3339)))
	r.excuse(clientID)
}

func (r *roster) excuse(clientID string) {
	e := r.Sessions[clientID]
	e.Excused = true
	r.Sessions[clientID] = e
}

func (r *roster) addLoss(clientID string, at time.Time, cause string) {
	loss := broker.Loss{Partition: "the session " + clientID, Log: at.UTC().Format(time.RFC3339Nano), Cause: cause}
	if len(r.Losses) < mostAbsent {
		r.Losses = append(r.Losses, loss)
	}
}

// forgetOldest removes the sessions without a process beyond mostAbsent.
func (r *roster) forgetOldest(now time.Time) {
	absent := slices.DeleteFunc(slices.Collect(maps.Keys(r.Sessions)), func(id string) bool { return r.Sessions[id].runs(now) })
	slices.SortFunc(absent, r.bySeen)
	for _, id := range absent[:max(0, len(absent)-mostAbsent)] {
		delete(r.Sessions, id)
	}
}

func (r *roster) bySeen(a, b string) int { return r.Sessions[a].Seen.Compare(r.Sessions[b].Seen) }

// mayLeave reports whether another process stays, and will get the messages of a member's filters.
// Check the member in as stopping first, in the same transaction. Then the second of two members
// that stop together finds nobody who stays.
func (r *roster) mayLeave(clientID string, now time.Time) bool {
	own := r.Sessions[clientID]
	return r.anyOther(clientID, func(other entry) bool {
		lacksFilter := slices.ContainsFunc(own.Filters, func(f string) bool { return !slices.Contains(other.Filters, f) })
		return other.State == running && other.runs(now) && !lacksFilter
	})
}

// isNeeded reports whether a session may have messages that the running processes lack. Their
// sessions may be newer. Or they may have been full, which a server doesn't tell.
func (r *roster) isNeeded(clientID string, now time.Time) bool {
	own := r.Sessions[clientID]
	fillsGap := r.canFillGap(own) && r.anyOther(clientID, func(other entry) bool {
		return other.runs(now) && other.Since.After(r.Complete)
	})

	stays := func(other entry) bool { return other.State == running && other.runs(now) }
	hasTheRest := func(other entry) bool { return stays(other) && !other.Steady.IsZero() && !other.Steady.After(own.Done) }
	return fillsGap || (r.anyOther(clientID, stays) && !r.anyOther(clientID, hasTheRest))
}

// mustFollow reports whether a process that connected earlier may still have messages from before
// this one connected. waited is for how long the caller has had a message. The other process has
// that message too, so it checks in often if it is alive.
func (r *roster) mustFollow(clientID string, waited time.Duration, now time.Time) bool {
	own := r.Sessions[clientID]
	return r.anyOther(clientID, func(other entry) bool {
		isAlive := other.runs(now) && min(waited, now.Sub(other.Seen)) < busyWithin
		return isAlive && other.Connected.Before(own.Connected) && other.Done.Before(own.Connected)
	})
}

// isOverdue reports whether a session has only copies, some of which are older than its expiry.
// Their claims may be gone. Mosquitto 2.0.11 lets no session expire that it has loaded from its
// file, and each start that fails renews a session.
func (r *roster) isOverdue(clientID string, expiry time.Duration) bool {
	e, known := r.Sessions[clientID]
	return known && e.Group == "" && r.Complete.Sub(latest(e.Since, e.Done)) > expiry
}

func (r *roster) anyOther(clientID string, is func(entry) bool) bool {
	for id, other := range r.Sessions {
		if id != clientID && is(other) {
			return true
		}
	}
	return false
}

func (e entry) runs(now time.Time) bool {
	return (e.State == running || e.State == stopping) && now.Sub(e.Seen) < runsWithin
}

// hasShare reports whether the session gets messages that no other session gets.
func (e entry) hasShare() bool { return e.Group != "" && e.State != left && !e.Excused }

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// rosters are the content of a consumer's bookmark, by server. One consumer may read several servers.
type rosters map[string]*roster

// parseRosters reads a bookmark, and returns the roster of one server too. Any other text counts as empty.
func parseRosters(bookmark, server string) (rosters, *roster) {
	var all rosters
	if err := json.Unmarshal([]byte(bookmark), &all); err != nil || all == nil {
		all = rosters{}
	}
	maps.DeleteFunc(all, func(_ string, r *roster) bool { return r == nil || r.Sessions == nil })

	if all[server] == nil {
		if len(all) >= mostServers {
			byAge := func(a, b string) int { return all[a].Complete.Compare(all[b].Complete) }
			delete(all, slices.MinFunc(slices.Collect(maps.Keys(all)), byAge))
		}
		all[server] = &roster{Sessions: map[string]entry{}}
	}
	return all, all[server]
}

func (all rosters) bookmark() string {
	text, _ := json.Marshal(all) // it has only texts, and times of this era
	return string(text)
}
