package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"runtime"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// A script is to a series what testing.T is to a test: a failure or Ctrl-C ends it at once,
// and its cleanups run. It is a subprocess.Test and a proxy.Test. Only the script's own
// goroutine may call its methods.
type script struct {
	ctx      context.Context
	progress *log.Logger
	name     string // of the series or phase that runs
	cleanups []func()
	err      error
}

// run calls f, and then the cleanups. It returns their failures.
func (s *script) run(f func()) error {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		f()
	}()
	<-ended
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
	return s.err
}

func (s *script) Helper()          {}
func (s *script) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

// Failed is false, so that subprocess prints no output of the shop. That is in the log files.
func (s *script) Failed() bool { return false }

func (s *script) Logf(format string, args ...any) {
	s.progress.Printf("%s: %s", s.name, fmt.Sprintf(format, args...))
}

func (s *script) Error(args ...any) {
	if s.ctx.Err() == nil { // after Ctrl-C every call fails
		s.err = errors.Join(s.err, fmt.Errorf("%s: %s", s.name, fmt.Sprint(args...)))
		s.Logf("failed")
	}
}

func (s *script) Fatal(args ...any) {
	s.Error(args...)
	runtime.Goexit()
}

func (s *script) check(err error) {
	if err != nil {
		s.Fatal(err)
	}
}

func (s *script) sleep(d time.Duration) {
	if !wait.For(s.ctx, d) {
		runtime.Goexit()
	}
}

// patience is the longest wait for anything. Orders get it twice: while customers go on
// ordering, and after that. Then they count as lost.
const patience = 5 * time.Minute

// poll reports whether done returned true before patience ran out.
func (s *script) poll(done func() bool) bool {
	for began := time.Now(); !done(); s.sleep(250 * time.Millisecond) {
		if time.Since(began) > patience {
			return false
		}
	}
	return true
}

// until is poll for something that must happen.
func (s *script) until(what string, done func() bool) {
	if !s.poll(done) {
		s.giveUp(what)
	}
}

// receive waits for an event that must happen.
func receive[T any](s *script, what string, events <-chan T) (event T) {
	select {
	case event = <-events:
	case <-time.After(patience):
		s.giveUp(what)
	case <-s.ctx.Done():
		runtime.Goexit()
	}
	return event
}

func (s *script) giveUp(what string) {
	s.Fatal(fmt.Sprintf("waited %v in vain for %s", patience, what))
}
