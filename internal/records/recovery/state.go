package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A Subject is a command that keeps a [State] between its runs. Its value is the message ID of
// its entries in the audit log.
type Subject string

// The subjects.
const (
	Recover  Subject = audit.Recover
	PauseAll Subject = audit.PauseAll
)

// Effects is effect.Subscription, which the worker can't import.
const Effects = "effects"

// Timers is what the worker of a timer registers as its subscription.
const Timers = "timers"

// A Stage says how far a subject is. It is "" if the subject has never begun.
type Stage string

// The stages. PauseAll has only Begun and Finished.
const (
	Begun     Stage = "begun"   // the brokers may not be rewound yet
	Rewound   Stage = "rewound" // the workers may start
	Finished  Stage = "finished"
	Cancelled Stage = "cancelled"
)

// A State tells the next run of a command, and the workers, how far the command has come. The SQL
// function claim reads its stage.
type State struct {
	Stage         Stage     `json:"stage"`
	Began         time.Time `json:"began_at"`
	SameKeysSince time.Time `json:"same_keys_since,omitzero"`
	Names         []string  `json:"names,omitempty"`  // the consumers and effects of the backup
	Marked        []string  `json:"marked,omitempty"` // the effects whose calls are marked

	Entry yekbar.AuditEntry `json:"-"` // from which it was read
}

// Open reports whether the subject has begun, and not ended.
func (s State) Open() bool { return s.Stage == Begun || s.Stage == Rewound }

// Holds reports whether the consumer must stay paused. A recovery holds an effect until it has
// marked the calls of that effect.
func (s State) Holds(consumer string) bool { return s.Open() && !slices.Contains(s.Marked, consumer) }

// Read returns the present state.
func (j Subject) Read(ctx context.Context, store storage.Backend) (s State, err error) {
	for e, err := range store.Audit(ctx, yekbar.AuditFilter{Consumer: audit.Everyone, MessageID: string(j), Limit: 1}) {
		if err != nil || e.Action != string(j) {
			return s, err
		}
		if s, err = j.parse(e.Detail); err != nil {
			return s, fmt.Errorf("entry %d of the audit log: %w", e.ID, err)
		}
		s.Entry = *e
	}
	return s, nil
}

func (j Subject) parse(detail []byte) (s State, _ error) {
	if err := json.Unmarshal(detail, &s); err != nil {
		return s, fmt.Errorf("the state of %s is damaged: %w", j, err)
	}
	return s, nil
}

// Write replaces the state.
func (j Subject) Write(ctx context.Context, store storage.Backend, s State, by yekbar.Actor) error {
	detail, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return store.Record(ctx, yekbar.AuditEntry{Action: string(j), Consumer: audit.Everyone, MessageID: string(j), By: by, Detail: detail})
}

// Pause pauses a consumer. The reason names the subject, and moves with the pause if the
// consumer is renamed.
func (j Subject) Pause(ctx context.Context, store storage.Backend, consumer string, by yekbar.Actor) error {
	by.Reason = j.prefix() + by.Reason
	return store.SetPaused(ctx, consumer, true, by)
}

// Paused reports whether Pause has made the pause that has this actor.
func (j Subject) Paused(by yekbar.Actor) bool { return strings.HasPrefix(by.Reason, j.prefix()) }

func (j Subject) prefix() string { return "[yekbar " + string(j) + "] " }

func (j Subject) pauseKind() PauseKind {
	if j == Recover {
		return ByRecovery
	}
	return ByPauseAll
}

// ErrNotPaused says that Join had to pause a consumer, and could not. Its worker must not run.
var ErrNotPaused = errors.New("the consumer could not be paused")

// Join pauses a consumer that the command could not pause, because the database did not
// know it yet. Every worker calls it at its start.
func (j Subject) Join(ctx context.Context, store storage.Backend, consumer string) error {
	s, err := j.Read(ctx, store)
	if err != nil || s.Stage == "" {
		return err
	}

	by, paused, err := store.Paused(ctx, consumer)
	if err != nil {
		return err
	}
	present := PauseOf(yekbar.ConsumerStatus{Paused: paused, PausedBy: by})

	if own := j.pauseKind(); present != own {
		if !own.Replaces(present) || !s.Holds(consumer) {
			return nil
		}

		// The start of a worker must not undo a person's resume.
		if resumed, err := resumedAfter(ctx, store, consumer, s.Entry.ID); err != nil || resumed {
			return err
		}
		if err := j.Pause(ctx, store, consumer, s.Entry.By); err != nil {
			return mark.As(ErrNotPaused, err)
		}
	}

	// The command may have ended before this pause, or that of an earlier Join, was written.
	// Nobody else would end it.
	s, err = j.Read(ctx, store)
	if err != nil || s.Holds(consumer) {
		return err
	}
	_, err = EndPause(ctx, store, consumer, s.Entry.By)
	return err
}

// resumedAfter reports whether a person has resumed a consumer after an entry of the audit log.
func resumedAfter(ctx context.Context, store storage.Backend, consumer string, entry int64) (bool, error) {
	for e, err := range store.Audit(ctx, yekbar.AuditFilter{Consumer: consumer, NoDetail: true}) {
		if err != nil || e.ID < entry {
			return false, err
		}
		if e.Action == audit.Resume {
			return true, nil
		}
	}
	return false, nil
}
