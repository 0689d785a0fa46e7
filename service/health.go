package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/parts/late"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/run/standstill"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/run/warning"
	"github.com/yekbar-go/yekbar/worker"
)

// Health returns the problems of all parts, or nil: see worker.Worker.Health and
// outbox.Relay.Health. It may be called while Run runs.
//
// Use it for alerts, and [Service.Ready] for probes. Health also fails while one destination of
// the relay is down, such as a partner's webhook, and a probe would then take every process away.
// And its text quotes the errors of handlers, brokers and drivers, as the log does.
func (s *Service[Tx]) Health() error {
	errs := []error{s.checks.problem(), s.publishersProblem()}
	for _, w := range s.workers {
		errs = append(errs, w.Health())
	}
	if s.relay != nil {
		errs = append(errs, s.relay.Health())
	}
	return errors.Join(errs...)
}

// Ready is the answer of /readyz, for a probe of your own: see ServeProbes. It leaves out the
// relay's Health, because one destination that is down would stop every rollout. Its text names
// only the parts and the kinds of their problems. It may be called while Run runs.
func (s *Service[Tx]) Ready() error { return mark.Summarize(s.whyNotReady()) }

func (s *Service[Tx]) whyNotReady() error {
	if !s.started.Load() || s.running.Err() != nil {
		return mark.OwnSummary(errors.New("yekbar/service: the service has not started, or is stopping"))
	}
	if err := s.databaseChecked(); err != nil {
		return err
	}

	// An API stays ready while the broker is down, because the outbox still takes messages.
	hasAPI := s.config.HasAPI || len(s.servers) > len(s.parts[probes])
	if hasAPI {
		return s.workersChecked()
	}

	errs := []error{s.publishersProblem()}
	for _, w := range s.workers {
		errs = append(errs, w.Ready())
	}
	return errors.Join(errs...)
}

// databaseChecked returns nil once the checks of all parts but the workers have passed.
func (s *Service[Tx]) databaseChecked() error {
	if !s.checks.passed.Load() {
		starting := fmt.Errorf("yekbar/service: %w", mark.ErrStarting)
		return errors.Join(mark.OwnSummary(starting), s.checks.problem())
	}
	if s.relay == nil {
		return nil
	}
	select {
	case <-s.relay.Prepared():
		return nil
	default:
		starting := fmt.Errorf("yekbar/service: the relay: %w", mark.ErrStarting)
		return errors.Join(mark.OwnSummary(starting), s.relay.Health())
	}
}

// workersChecked returns nil once the workers have passed all checks that they can make without
// a broker. It stays nil, so that the API doesn't go away when they make the others.
func (s *Service[Tx]) workersChecked() error {
	if s.apiReady.Load() {
		return nil
	}

	brokerDown := false
	for _, at := range []stage{firings, consumers, effects} {
		for _, w := range s.workersOf(at) {
			err := w.Ready()
			if !errors.Is(err, mark.ErrStarting) {
				continue
			}
			if !errors.Is(err, broker.ErrOutage) {
				return err
			}
			brokerDown = true
		}

		// The effects wait for the consumers, so they can't make their checks either.
		if brokerDown {
			break
		}
	}

	s.apiReady.Store(true)
	return nil
}

func (s *Service[Tx]) workersOf(at stage) (all []*worker.Worker) {
	for _, part := range s.parts[at] {
		if w, ok := part.(*worker.Worker); ok {
			all = append(all, w)
		}
	}
	return all
}

func (s *Service[Tx]) publishersProblem() error {
	var errs []error
	for _, p := range s.latePublishers {
		if err := p.Problem(); err != nil {
			problem := fmt.Errorf("yekbar/service: a publisher: %w", err)
			errs = append(errs, mark.WithSummary("yekbar/service: a publisher: "+late.NotConnected, problem))
		}
	}
	return errors.Join(errs...)
}

// checkTimeout ends a check whose connection is dead.
const checkTimeout = 30 * time.Second

// startChecks are the checks of the database for the parts that serve requests. A failed one is
// repeated whatever its error is, because another process may be about to migrate.
type startChecks struct {
	all []func(context.Context) error
	log *slog.Logger

	passed  atomic.Bool
	failure atomic.Pointer[error]
	causes  warning.Causes
}

// Run implements worker.Runner.
func (c *startChecks) Run(ctx context.Context) error {
	for _, check := range c.all {
		for failures := 1; !c.try(ctx, check); failures++ {
			if !wait.For(ctx, late.Backoff.Pause(failures)) {
				return nil
			}
		}
	}
	c.passed.Store(true)
	return nil
}

func (c *startChecks) try(ctx context.Context, check func(context.Context) error) (passed bool) {
	limited, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	err := check(limited)
	if err == nil {
		if c.failure.Swap(nil) != nil {
			c.log.Info("the check of the database has passed")
		}
		c.causes = warning.Causes{}
	} else if ctx.Err() == nil && !standstill.Of(ctx).Recovering() {
		c.failure.Store(&err)
		if c.causes.IsNew(err) {
			c.log.Error("the check of the database has failed; the service is not ready, and tries again", "error", err)
		}
	}
	return err == nil
}

func (c *startChecks) problem() error {
	if err := c.failure.Load(); err != nil {
		problem := fmt.Errorf("yekbar/service: the check of the database: %w", *err)
		return mark.WithSummary("yekbar/service: the check of the database fails", problem)
	}
	return nil
}
