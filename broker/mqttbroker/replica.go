package mqttbroker

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// This file has the steps by which the processes of a consumer join and leave. Their worker finds
// the exported methods by their names.

const (
	// askEvery is the pause between the check-ins of a process that waits for another one.
	askEvery = 100 * time.Millisecond
	// longestFollow limits AwaitEarlier. Meanwhile the session fills up.
	longestFollow = 30 * time.Second
	// quietTime is how long the server must send nothing before a session counts as empty.
	quietTime = 100 * time.Millisecond
)

// LimitSession is for the worker. It shortens the default of SourceConfig.SessionExpiry to the
// retention of claims. The server learns that when the present connection ends.
func (s *Source) LimitSession(retention time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.expiryRequired {
		s.askedExpiry = min(s.askedExpiry, max(retention.Truncate(time.Second), time.Second))
		s.sessionExpiry = min(s.sessionExpiry, s.askedExpiry)
	}
}

// discardIfOverdue replaces a session that should have expired by a new one.
func (s *Source) discardIfOverdue(ctx context.Context, earlier *roster) error {
	s.mu.Lock()
	if !s.facts.isNew && !s.facts.mustDiscard && earlier.isOverdue(s.config.ClientID, s.sessionExpiry) {
		s.config.Logger.Info("the MQTT session should have expired, and other processes have handled its messages; it is replaced",
			"client_id", s.config.ClientID)
		s.facts.mustDiscard = true
	}
	s.mu.Unlock()

	for closed := false; ; closed = true {
		s.mu.Lock()
		mustDiscard := s.facts.mustDiscard
		isReady := !mustDiscard && (!closed || s.facts.isSubscribed)
		fatal := s.fatal
		changed := s.changed
		if mustDiscard && !closed {
			_ = s.session.socket.Load().Close() // it may be closed already
		}
		s.mu.Unlock()
		if isReady || fatal != nil {
			return fatal
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("yekbar/broker/mqttbroker: %s has not given a new session yet: %w", s.config.serverNames(), broker.ErrOutage)
		}
	}
}

// AwaitEarlier is for the worker, which calls it before it handles messages with ordering keys.
// After a new connection, it waits until the other processes have handled all earlier messages.
// This session may lack them, because it is new or has been full.
func (s *Source) AwaitEarlier(ctx context.Context) {
	w := s.watch.Load()
	if w == nil || s.config.Group != "" {
		return
	}

	s.mu.Lock()
	s.facts.isKeyed = true
	connection := s.facts.subscribedAt
	hasFollowed := s.facts.followedAt.Equal(connection)
	s.facts.followedAt = connection
	s.mu.Unlock()
	if hasFollowed {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, longestFollow)
	defer cancel()
	began := time.Now()
	for {
		r, now, err := s.checkIn(ctx, w)
		if err != nil || !r.mustFollow(s.config.ClientID, time.Since(began), now) || !pause(ctx, askEvery) {
			return
		}
	}
}

// HandOver is for the worker, which calls it when it is asked to stop, and handles messages until
// it returns. A member leaves its group if another process stays, and empties its session. Without
// a group, it waits for the messages that the sessions of other running processes may lack.
func (s *Source) HandOver(ctx context.Context) {
	w := s.watch.Load()
	if w == nil {
		return
	}

	s.mu.Lock()
	s.facts.state = stopping
	s.mu.Unlock()

	for {
		limited, cancel := context.WithTimeout(ctx, lastCheckInWithin)
		r, now, err := s.checkIn(limited, w)
		cancel()
		if err != nil || s.connection().IsZero() {
			return
		}

		if s.config.Group != "" {
			if r.mayLeave(s.config.ClientID, now) {
				s.leaveGroup(ctx)
			}
			return
		}
		if !r.isNeeded(s.config.ClientID, now) || !pause(ctx, askEvery) {
			return
		}
	}
}

// leaveGroup ends the shared subscriptions, and waits until the worker has handled the rest of its
// share. The server gives those messages to no other member.
func (s *Source) leaveGroup(ctx context.Context) {
	connection := s.connection()
	for {
		s.mu.Lock()
		deliveries := s.deliveries
		wasIdle := s.oldestUnhandled() == nil
		s.mu.Unlock()

		// When a repeated request is answered, the server has read the earlier acknowledgements.
		_, err := s.unsubscribe(ctx, s.config.subscriptions())
		if err != nil || !pause(ctx, quietTime) || !s.connection().Equal(connection) {
			return
		}

		s.mu.Lock()
		isEmpty := wasIdle && s.deliveries == deliveries
		s.facts.isOut = isEmpty
		s.mu.Unlock()
		if isEmpty {
			s.config.Logger.Info("the process has left its MQTT group, because another one stays", "client_id", s.config.ClientID)
			return
		}
	}
}

// connection identifies the present connection by the time of its subscription. It is zero if
// there is no subscription.
func (s *Source) connection() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.facts.isSubscribed {
		return time.Time{}
	}
	return s.facts.subscribedAt
}

// lastState returns the state of a source that is being closed. s.mu is held.
func (s *Source) lastState() phase {
	if s.facts.isOut && s.oldestUnhandled() == nil {
		return left
	}
	return stopped
}

// pause returns false if ctx ends before the time is over.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
