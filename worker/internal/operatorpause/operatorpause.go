// Package operatorpause knows whether an operator has paused the consumer.
//
// The pause is stored in the database, and a chore of each worker polls it with [State.Ask]. While
// the consumer is paused, the worker fetches nothing and begins nothing. It keeps its messages and
// extends their leases. A worker whose sender gives up goes on fetching; see [State.KeepReceiving].
//
// In a copy of the database, an effect is paused without a stored pause; see [State.WatchForCopy].
//
// A rename uses the same pause: it pauses the former name, waits, and then moves the claims. No
// worker may write a claim under the former name after that. So an answer counts only for a few
// seconds. If it [State.IsOld], the worker asks again before it begins a transaction.
package operatorpause

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// AskEvery is how often a worker asks the database whether an operator has
// paused its consumer.
const AskEvery = 2 * time.Second

// AnswerLasts is how long an answer counts. It is a second shorter than a rename waits, so that a
// claim has time to reach the database.
const AnswerLasts = settings.RenameNotice - time.Second

// State knows whether an operator has paused the consumer. It is safe for concurrent use.
type State struct {
	store    storage.Backend
	consumer string
	log      *slog.Logger
	onChange func(wasPaused bool, by yekbar.Actor)

	applying  sync.Mutex                   // held while an answer is applied
	askedAt   atomic.Pointer[time.Time]    // when the query of the newest answer began
	forRename atomic.Bool                  // a rename has made the pause
	lastActor atomic.Pointer[yekbar.Actor] // who made the last pause

	keepsReceiving atomic.Bool
	copies         recovery.CopyWatch // without a store, unless the consumer is an effect

	mu             sync.Mutex
	paused         bool
	stopsReceiving bool
	cancelReceive  context.CancelFunc // ends the running call of Receive
}

// New returns a State that is not paused. [State.Ask] calls onChange when the result of
// IsPaused or StopsReceiving has changed.
func New(store storage.Backend, consumer string, log *slog.Logger, onChange func(wasPaused bool, by yekbar.Actor)) *State {
	return &State{
		store:         store,
		consumer:      consumer,
		log:           log,
		onChange:      onChange,
		cancelReceive: func() {},
	}
}

// KeepReceiving says whether the worker receives and stores messages while a person has paused its
// consumer. It never does during yekbar pause --all or a recovery, because that database may be
// about to be replaced. Call it before the first Ask.
func (s *State) KeepReceiving(keep bool) { s.keepsReceiving.Store(keep) }

// WatchForCopy pauses the consumer while the store's tables are a copy. Call it before the first Ask.
func (s *State) WatchForCopy(store storage.Backend) { s.copies.Store = store }

// AskForCopy reports whether the tables are a copy now, and then begins the pause. Ask alone finds a
// copy only at the start.
func (s *State) AskForCopy(ctx context.Context) (isCopy bool, err error) {
	isCopy, err = s.copies.Ask(ctx)
	if !isCopy {
		return false, err
	}
	return true, s.Ask(ctx)
}

// IsInCopy reports whether the tables are a copy, according to the newest answer.
func (s *State) IsInCopy() bool { return s.copies.Found() }

// CopyProblem says that the tables are a copy, and how to go on.
func (s *State) CopyProblem() error { return s.copies.Problem() }

// Ask asks the database whether the consumer is paused. After an error, the pause stays as it is.
func (s *State) Ask(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()

	askedAt := time.Now()
	by, paused, err := s.store.Paused(ctx, s.consumer)
	if err == nil && s.copies.Follow(ctx) && !paused {
		by = recovery.CopyActor()
		paused = true
	}
	stopsReceiving := paused
	if err == nil && paused && s.keepsReceiving.Load() {
		stopsReceiving, err = s.forbidsStoring(ctx, by)
	}
	if err != nil {
		// A driver may have an error of its own for a cancelled query.
		err = errors.Join(err, ctx.Err())
	}

	// Several goroutines may ask at the same time. An older answer must not replace a newer one.
	s.applying.Lock()
	defer s.applying.Unlock()
	if newest := s.askedAt.Load(); newest != nil && askedAt.Before(*newest) {
		return nil
	}

	// A refusal by the database is an answer too. The time is stored last, so that an attempt
	// which finds the answer fresh also sees its content.
	if !request.Unanswered(err) {
		defer s.askedAt.Store(&askedAt)
	}

	if err != nil {
		if ctx.Err() == nil {
			s.log.Debug("whether the consumer is paused could not be read", "error", err)
		}
		return err
	}

	if paused {
		s.lastActor.Store(&by)
	}
	s.forRename.Store(paused && by == settings.Renamed())
	wasPaused := s.IsPaused()
	if s.setPaused(paused, stopsReceiving) {
		s.onChange(wasPaused, by)
	}
	return nil
}

// forbidsStoring reports whether the pause with this actor is more than a person's pause of one
// consumer. It returns an error only if the database doesn't answer.
func (s *State) forbidsStoring(ctx context.Context, by yekbar.Actor) (bool, error) {
	if recovery.PauseOf(yekbar.ConsumerStatus{Paused: true, PausedBy: by}) != recovery.ByPerson {
		return true, nil
	}

	// These commands leave the earlier pause of a person as it is, so only their states show them.
	for _, command := range []recovery.Subject{recovery.PauseAll, recovery.Recover} {
		state, err := command.Read(ctx, s.store)
		if request.Unanswered(err) {
			return true, err
		}
		if state.Open() {
			return true, nil
		}
	}
	return false, nil
}

func (s *State) setPaused(paused, stopsReceiving bool) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	changed = s.paused != paused || s.stopsReceiving != stopsReceiving
	s.paused = paused
	s.stopsReceiving = stopsReceiving
	if stopsReceiving {
		s.cancelReceive()
	}
	return changed
}

// StopsReceiving reports whether the present pause keeps the worker from receiving messages.
func (s *State) StopsReceiving() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopsReceiving
}

// IsPaused reports whether the consumer is paused, according to the newest answer.
func (s *State) IsPaused() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.paused
}

// IsForRename reports whether a rename has made the present pause.
func (s *State) IsForRename() bool { return s.forRename.Load() }

// LastActor returns who made the last pause, or nil.
func (s *State) LastActor() *yekbar.Actor { return s.lastActor.Load() }

// AnsweredAt returns when the query of the newest answer began, or the zero time.
func (s *State) AnsweredAt() time.Time {
	if at := s.askedAt.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// IsOld reports whether the newest answer no longer counts, as after a standstill or an outage.
func (s *State) IsOld() bool {
	asked := s.askedAt.Load()
	return asked != nil && time.Since(*asked) > AnswerLasts
}

// ReceiveContext returns a context for one call of Receive. It ends when a pause stops the receiving.
func (s *State) ReceiveContext(ctx context.Context) (context.Context, context.CancelFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()

	ctx, cancel := context.WithCancel(ctx)
	s.cancelReceive = cancel
	if s.stopsReceiving {
		cancel()
	}
	return ctx, cancel
}

// EndReceive ends the running call of Receive, as a pause does.
func (s *State) EndReceive() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancelReceive()
}
