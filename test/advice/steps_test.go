package advice

import (
	"context"
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
)

// This file has the causes and ways that several tables share.

var errDown = errors.New("the other system is down")

func steps(all ...func(*site)) func(*site) {
	return func(s *site) {
		for _, step := range all {
			step(s)
		}
	}
}

func waiting(d time.Duration) func(*site) { return func(s *site) { s.pass(d) } }

func restart(s *site) { s.deploy(s.current) }

func restartAsTold(s *site) {
	s.told("ends with a restart")
	restart(s)
}

// both runs a second release beside the first, until they have noticed each other.
func both(one, other release) func(*site) {
	return func(s *site) {
		deploying(one)(s)
		s.start(other)
		s.pass(time.Minute)
	}
}

func stopSecond(s *site) { s.stop(s.pods[1]) }

func replaceSecond(r release) func(*site) {
	return func(s *site) {
		stopSecond(s)
		s.start(r)
	}
}

// first adds a step at the beginning of the shop's handler.
func first(step func(context.Context, *yekbar.Message) error) func(handler) handler {
	return func(book handler) handler {
		return func(ctx context.Context, tx tx, m *yekbar.Message) error {
			if err := step(ctx, m); err != nil {
				return err
			}
			return book(ctx, tx, m)
		}
	}
}

// failFor is a step that has each message parked for a time.
func failFor(d time.Duration) func(context.Context, *yekbar.Message) error {
	return func(context.Context, *yekbar.Message) error { return yekbar.RetryAfter(errDown, d) }
}
