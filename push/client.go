package push

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/hang"
	"github.com/yekbar-go/yekbar/internal/run/stack"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// This file runs the user's client: Config.Loop and Config.Probe.

const (
	probeEvery   = 5 * time.Second
	probeTimeout = 5 * time.Second
	againPause   = time.Second // after a loop has returned ErrAgain
)

// startClient starts the probe at the first call, and Config.Loop whenever it isn't running. The
// caller holds s.mu.
func (s *Source) startClient() {
	if !s.started {
		s.started = true
		s.client.Go(s.probe)
	}
	if s.config.Loop != nil && !s.looping {
		s.looping = true
		s.client.Go(s.loop)
	}
}

// loop runs Config.Loop once, and leaves the error for the next Receive.
func (s *Source) loop() {
	ctx, cancel := context.WithCancel(s.clientLife)
	err := guard(func() error { return s.config.Loop(ctx, s) })
	cancel()

	switch {
	case errors.Is(err, ErrAgain):
		// Loop has passed on an error of Handle. That is no outage, so the worker makes no pause
		// before it starts Loop again.
		wait.For(s.clientLife, againPause)
		err = nil

	case s.clientLife.Err() != nil:
		// The source is closed, so no Receive reports the error.
		if err != nil && !errors.Is(err, context.Canceled) {
			s.log.Warn("push.Config.Loop failed while it stopped; unacknowledged messages come again", "error", err)
		}

	case yekbar.IsPermanent(err):
		err = fmt.Errorf("yekbar/push: Config.Loop: %w", err)

	default:
		err = fmt.Errorf("%w: push.Config.Loop: %w", broker.ErrOutage, cmp.Or(err, errors.New("it returned before its context ended")))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.looping = false
	s.loopEnded = err
	s.wake()
}

// awaitLoopCancelled delays a call that comes during Close. A client that still runs would
// get the refused message again at once, and use up its deliveries.
func (s *Source) awaitLoopCancelled(ctx context.Context) {
	if s.config.Loop != nil {
		select {
		case <-s.clientLife.Done():
		case <-ctx.Done():
		}
	}
}

// probe calls Config.Probe while no messages come.
func (s *Source) probe() {
	if s.config.Probe == nil {
		s.log.Info("push.Config.Probe is not set, so Health shows an outage of the broker only if Config.Loop returns")
		return
	}

	for wait.For(s.clientLife, probeEvery) {
		s.mu.Lock()
		lastCall := s.lastCall
		s.mu.Unlock()
		if time.Since(lastCall) < probeEvery {
			continue
		}

		ctx, cancel := context.WithTimeout(s.clientLife, probeTimeout)
		call := hang.Call{Name: "push.Config.Probe", Limit: probeTimeout, Log: s.log}
		err := guard(func() error { return hang.Result(&s.hangs, call, s.config.Probe, ctx) })
		cancel()

		// If a call has arrived during the probe, the broker is reachable, whatever the probe says.
		s.mu.Lock()
		s.unreachable = nil
		if err != nil && s.lastCall.Equal(lastCall) {
			s.unreachable = fmt.Errorf("%w: push.Config.Probe: %w", broker.ErrOutage, err)
			s.wake()
		}
		s.mu.Unlock()
	}
}

var errPanic = errors.New("panic")

// guard calls a function of the user. A panic or runtime.Goexit becomes errPanic.
func guard(f func() error) error {
	// runtime.Goexit can't be stopped, so f gets a goroutine of its own. After Goexit, err keeps
	// its first value.
	err := errPanic
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if v := recover(); v != nil {
				err = fmt.Errorf("%w at %s: %v", errPanic, stack.Parse(debug.Stack()).PanicPlace(), v)
			}
		}()
		err = f()
	}()

	<-done
	return err
}
