package mqttbroker

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// A source with a worker checks in: it updates its entry in the roster (roster.go), and has the
// worker store the losses that this shows. It does so at the start, after each new connection,
// regularly, and at the end.

const (
	checkInEvery = 10 * time.Second
	// busyCheckInEvery holds while other processes may be waiting for the next check-in: while
	// messages with ordering keys arrive, and while the source is behind.
	busyCheckInEvery = 250 * time.Millisecond
	// lastCheckInWithin limits a check-in during a stop. Without it, the stop looks like a kill.
	lastCheckInWithin = 2 * time.Second
)

// sessionFacts is what a source knows about its session. Times are by the process's clock.
// Source.mu guards the fields.
type sessionFacts struct {
	state        phase
	subscribedAt time.Time // on the present or last connection
	isSubscribed bool      // on the present connection
	isOut        bool      // it has left its group on the present connection
	isKeyed      bool      // the worker keeps the order of keys
	followedAt   time.Time // the subscribedAt for which AwaitEarlier has ended

	// These three stay set until the roster knows of the new session.
	isNew       bool
	newSince    time.Time // when the source subscribed in it
	lostRunning bool      // it replaces a session that this process has had

	mustDiscard bool // the next connection asks for a new session
}

// A watch is the source's link to its worker.
type watch struct {
	broker.LossWatch
	stop func() // ends the regular check-ins, and waits for them

	// turn is full during a check-in, and guards the fields below.
	turn       chan struct{}
	stored     []broker.Loss // of the roster's losses
	watchedAt  time.Time     // when the last check-in failed, or the watch began
	leftovers  []string      // see entry.Leftovers
	ended      []string      // the former subscriptions that this source has ended
	straysDone int           // how many of Source.strayTopics endStrays has dealt with
	probes     probes
}

// WatchLosses is for the worker: see broker.LossWatch. The worker calls it when the checks of its
// start have passed. So only now does the source end the subscriptions of an earlier configuration.
func (s *Source) WatchLosses(ctx context.Context, given broker.LossWatch) error {
	if s.watch.Load() != nil {
		return nil
	}
	if given.Change == nil {
		given.Change = inMemory()
	}

	_, earlier := parseRosters(given.Bookmark, s.config.serverKey())
	if err := s.discardIfOverdue(ctx, earlier); err != nil {
		return err
	}

	w := &watch{LossWatch: given, turn: make(chan struct{}, 1), watchedAt: time.Now()}
	own := earlier.Sessions[s.config.ClientID]
	w.leftovers = s.config.leftovers(own)
	w.probes.planted = own.Probed && s.config.Group != ""
	if _, _, err := s.checkIn(ctx, w); err != nil {
		return err
	}

	watching, cancel := context.WithCancel(s.ctx)
	ended := make(chan struct{})
	w.stop = func() {
		cancel()
		<-ended
	}
	s.watch.Store(w)
	go func() {
		defer close(ended)
		s.checkInRegularly(watching, w)
	}()
	return nil
}

// inMemory stands in for broker.LossWatch.Change, if the store keeps no bookmarks.
func inMemory() func(context.Context, func(string, time.Time) string) error {
	var bookmark string
	return func(_ context.Context, change func(string, time.Time) string) error {
		bookmark = change(bookmark, time.Now())
		return nil
	}
}

// serverKey names the servers in the bookmark, which must have no addresses.
func (c *Connection) serverKey() string {
	names := strings.Join(slices.Sorted(slices.Values(c.Servers)), ",")
	return fmt.Sprintf("%.6x", sha256.Sum256([]byte(names)))
}

func (s *Source) checkInRegularly(ctx context.Context, w *watch) {
	ticker := time.NewTicker(busyCheckInEvery)
	defer ticker.Stop()

	last := time.Now()
	var deliveries uint64 // that were acknowledged at the last check-in
	wasBehind := true
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.news:
		case <-ticker.C:
			s.mu.Lock()
			hasKeyedNews := s.facts.isKeyed && s.deliveries != deliveries
			isBusy := hasKeyedNews || (s.config.Group == "" && (wasBehind || s.isBehind()))
			s.mu.Unlock()
			if !isBusy && time.Since(last) < checkInEvery {
				continue
			}
		}

		s.mu.Lock()
		if s.oldestUnhandled() == nil {
			deliveries = s.deliveries
		}
		wasBehind = s.isBehind()
		s.mu.Unlock()

		// The worker itself reports a database that is unavailable.
		last = time.Now()
		r, _, err := s.checkIn(ctx, w)
		if err == nil && !s.connection().IsZero() {
			wasBehind = r.Sessions[s.config.ClientID].Steady.IsZero()
		}
		if err != nil && ctx.Err() == nil {
			s.config.Logger.Debug("the state of the MQTT session can't be stored", "client_id", s.config.ClientID, "error", err)
			pause(ctx, s.config.Reconnect)
		}
		s.endStrays(ctx, w)
	}
}

// askForCheckIn makes the next check-in come at once. It doesn't block.
func (s *Source) askForCheckIn() {
	select {
	case s.news <- struct{}{}:
	default:
	}
}

// checkIn returns the updated roster, and the database's time.
func (s *Source) checkIn(ctx context.Context, w *watch) (*roster, time.Time, error) {
	if !w.takeTurn(ctx) {
		return nil, time.Time{}, ctx.Err()
	}
	defer w.endTurn()

	s.endLeftovers(ctx, w)
	s.checkProbes(ctx, &w.probes)
	r, now, err := s.record(ctx, w, s.report(w))

	// The probes return only now, so that the next process finds the same loss after a kill.
	if err == nil && s.plantProbes(ctx, &w.probes) {
		r, now, err = s.record(ctx, w, s.report(w))
	}
	if err != nil {
		w.watchedAt = time.Now()
	}
	return r, now, err
}

// checkOut is the last check-in. p is from before the source gave up its deliveries.
func (s *Source) checkOut(ctx context.Context, w *watch, p report) {
	ctx, cancel := context.WithTimeout(ctx, lastCheckInWithin)
	defer cancel()
	if !w.takeTurn(ctx) {
		return
	}
	defer w.endTurn()

	_, _, _ = s.record(ctx, w, p.with(w)) // see lastCheckInWithin
}

func (w *watch) takeTurn(ctx context.Context) bool {
	select {
	case w.turn <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (w *watch) endTurn() { <-w.turn }

// record writes a report to the roster, and has its losses stored. The caller has the turn.
func (s *Source) record(ctx context.Context, w *watch, p report) (r *roster, now time.Time, err error) {
	err = w.Change(ctx, func(bookmark string, databaseTime time.Time) string {
		var all rosters
		all, r = parseRosters(bookmark, s.config.serverKey())
		now = databaseTime

		r.Losses = slices.DeleteFunc(r.Losses, func(l broker.Loss) bool { return slices.Contains(w.stored, l) })
		r.checkIn(p.byClockOf(now), now)
		return all.bookmark()
	})
	if err != nil {
		return nil, now, err
	}

	s.mu.Lock()
	if !p.newSession.IsZero() && p.newSession.Equal(s.facts.newSince) {
		s.facts.isNew = false
		s.facts.newSince = time.Time{}
		s.facts.lostRunning = false
	}
	s.mu.Unlock()

	if len(r.Losses) > 0 {
		if err := w.Keep(ctx, r.Losses); err != nil {
			return nil, now, err
		}
	}
	w.stored = r.Losses
	return r, now, nil
}

// report describes the session for a check-in. The caller has the turn.
func (s *Source) report(w *watch) report {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.describeSession().with(w)
}

// describeSession returns the part of a report that needs no watch. s.mu is held.
func (s *Source) describeSession() report {
	facts := s.facts
	return report{
		clientID: s.config.ClientID,
		entry: entry{
			Group: s.config.Group, Filters: s.config.Filters,
			State: facts.state, Done: s.doneUntil(), Connected: facts.subscribedAt,
		},
		isConnected: facts.isSubscribed,
		newSession:  facts.newSince,
		lostRunning: facts.lostRunning,
	}
}

// with adds what the watch knows. The caller has the turn.
func (p report) with(w *watch) report {
	p.Leftovers = w.leftovers
	p.Probed = w.probes.planted
	p.probeMissing = w.probes.missing
	if p.isConnected {
		p.watched = time.Since(latest(w.watchedAt, p.Connected))
	}
	return p
}

// byClockOf returns the report with the times of another clock, which shows now.
func (p report) byClockOf(now time.Time) report {
	for _, t := range []*time.Time{&p.Done, &p.Connected, &p.newSession} {
		if !t.IsZero() {
			*t = now.Add(-time.Since(*t))
		}
	}
	return p
}

// doneUntil returns the time before which all messages that have arrived are handled, or the zero
// time if that says nothing about when they were published. MQTT dates no message. But a server
// sends each message at once, unless the window is full or a backlog comes first. s.mu is held.
func (s *Source) doneUntil() time.Time {
	if !s.facts.isSubscribed {
		return time.Time{}
	}
	oldest := s.oldestUnhandled()
	if oldest == nil {
		return time.Now()
	}

	serverMayHaveMore := len(s.conn.unacknowledged) > s.window()/2 || s.queueIsFull()
	if serverMayHaveMore || oldest.arrivedAt.Before(s.facts.subscribedAt) {
		return time.Time{}
	}
	return oldest.arrivedAt
}

// isBehind reports whether the server may hold messages that it has not sent yet. s.mu is held.
func (s *Source) isBehind() bool { return s.facts.isSubscribed && s.doneUntil().IsZero() }

// oldestUnhandled returns the first packet of the present connection that Ack has not marked, or
// nil. s.mu is held.
func (s *Source) oldestUnhandled() *receivedPacket {
	if s.conn == nil || s.conn.lost {
		return nil
	}
	for _, packet := range s.conn.unacknowledged {
		if !packet.ackCalled {
			return packet
		}
	}
	return nil
}
