package storetest

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func entityChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "only a committed handler raises an entity's version, and older messages are skipped", run: olderIsSkipped[Tx], single: true},
		{name: "a batch skips the same messages as one transaction each", run: entitiesInBatch[Tx]},
		{name: "a message waits for a running one of its entity, at no cost", run: entityInFlight[Tx]},
		{name: "an entity outlives claims, and a replay that is skipped says so", run: outdatedReplay[Tx]},
		{name: "a person can reset the version that they saw", run: resetEntity[Tx], single: true},
		{name: "entities follow a consumer to its new name", run: entitiesAreRenamed[Tx]},
	}
}

// versioned returns a message whose ID and payload are "entity version", and any more words.
func versioned(id string) *yekbar.Message {
	return &yekbar.Message{ID: strings.ReplaceAll(id, " ", "/"), Payload: []byte(id)}
}

func entityOfWords(m *yekbar.Message) (yekbar.Entity, error) {
	words := strings.Fields(string(m.Payload))
	return yekbar.ParseEntity(words[0], words[1])
}

// guarded returns a consumer with Config.Entity. Its handler counts in "handled", unless the
// payload ends with "fails". It calls pause, if that is not nil.
func (e *env[Tx]) guarded(name string, wait time.Duration, pause func() error) *yekbar.Consumer[Tx] {
	return get(e, "NewConsumer", func() (*yekbar.Consumer[Tx], error) {
		return yekbar.NewConsumer(name, e.Store, func(ctx context.Context, tx Tx, m *yekbar.Message) error {
			if pause != nil {
				return pause()
			}
			if strings.HasSuffix(string(m.Payload), "fails") {
				return errBusiness
			}
			return e.Add(ctx, tx, "handled", 1)
		}, yekbar.Config{Entity: entityOfWords, Logger: slog.New(slog.DiscardHandler), ClaimWait: wait, Timeout: patience, AlwaysShare: true}) // the fixture may have a deferred constraint
	})
}

// A versionStep is a payload for versioned, and its outcome, "failed" or "dead".
type versionStep struct{ payload, want string }

func (e *env[Tx]) wantStep(s versionStep, r yekbar.Result, err error) {
	e.Helper()
	got := r.Outcome.String()
	if yekbar.IsPermanent(err) {
		got = "dead"
	} else if yekbar.CountsAsAttempt(err) {
		got = "failed"
	}
	if got != s.want {
		e.Errorf("message %.40q is %s with error %v, want %s", s.payload, got, err, s.want)
	}
}

func (e *env[Tx]) wantSteps(c *yekbar.Consumer[Tx], steps ...versionStep) {
	e.Helper()
	for _, s := range steps {
		r, err := retry(e.ctx, func() (yekbar.Result, error) { return c.Process(e.ctx, versioned(s.payload)) })
		e.wantStep(s, r, err)
	}
}

// wantEntities compares "name version message" of each entity.
func (e *env[Tx]) wantEntities(consumer, name string, limit int, want ...string) {
	e.Helper()
	var got []string
	for _, s := range get(e, "Entities", func() ([]yekbar.StoredEntity, error) {
		return e.backend.Entities(e.ctx, consumer, name, limit)
	}) {
		got = append(got, s.Name+" "+s.VersionText()+" "+s.MessageID)
		if s.At.IsZero() {
			e.Errorf("entity %q has no time", s.Name)
		}
	}
	if !slices.Equal(got, want) {
		e.Errorf("the entities of %q are %q, want %q", consumer, got, want)
	}
}

var versionSteps = []versionStep{
	{"a 7", "applied"}, {"a 6", "outdated"}, {"a 99 fails", "failed"}, {"a 9", "applied"}, {"a 8", "outdated"}, {"a 9 equal", "applied"},
	{"a x", "dead"}, {"a 2030-01-01T00:00:00Z", "dead"}, {"new 5 fails", "failed"},
	{"A 0", "applied"}, {"\u00e4'\"\\\U0001F600 1", "applied"}, {strings.Repeat("n", 255) + " 1", "applied"},
	{fmt.Sprint("b ", int64(math.MaxInt64)), "applied"}, {fmt.Sprint("b ", int64(math.MaxInt64-1)), "outdated"},
	{"t 2030-01-01T00:00:00.000000001Z", "applied"}, {"t 2030-01-01T01:00:00+01:00", "outdated"},
	{"a 6", "duplicate"},
}

func (e *env[Tx]) wantVersionStepsStored() {
	e.Helper()
	e.wantCounter("handled", 8)
	e.wantClaims(12)
	e.wantEntities(suite, "new", 1)
	e.wantEntities(suite, "", 3, "b 9223372036854775807 b/9223372036854775807", "t 2030-01-01T00:00:00.000000001Z t/2030-01-01T00:00:00.000000001Z", "a 9 a/9")
}

func olderIsSkipped[Tx any](e *env[Tx]) {
	c := e.guarded(suite, longWait, nil)
	e.wantSteps(c, versionSteps...)
	for _, conflict := range []string{"a 1", "a 100"} {
		r, err := c.Process(e.ctx, &yekbar.Message{ID: "a/7", Payload: []byte(conflict)})
		e.wantStep(versionStep{conflict, "dead"}, r, err)
	}
	e.wantVersionStepsStored()
	e.wantSteps(e.guarded("other", longWait, nil), versionStep{"a 1", "applied"})
}

func entitiesInBatch[Tx any](e *env[Tx]) {
	c := e.guarded(suite, longWait, nil)
	var ms []*yekbar.Message
	for _, s := range versionSteps {
		ms = append(ms, versioned(s.payload))
	}
	for i, r := range c.ProcessBatch(e.ctx, ms) {
		e.wantStep(versionSteps[i], r.Result, r.Err)
	}
	e.wantVersionStepsStored()
}

// entityInFlight uses a consumer for each message, as processes would.
func entityInFlight[Tx any](e *env[Tx]) {
	e.needLockWait()
	for _, c := range []struct {
		newer string
		ends  error
		older versionStep
	}{
		{"a 8", errBusiness, versionStep{"a 3", "applied"}}, {"a 8", nil, versionStep{"a 7", "outdated"}},
		{"b 8", nil, versionStep{"b 7", "outdated"}}, {"b 20", errBusiness, versionStep{"b 9", "applied"}},
	} {
		entered, release := make(chan struct{}), make(chan error, 1)
		first := e.guarded(suite, longWait, func() error {
			close(entered)
			select {
			case err := <-release:
				return err
			case <-e.ctx.Done():
				return e.ctx.Err()
			}
		})
		newer := e.start(func() ([]yekbar.Claimed, error) {
			_, err := first.Process(e.ctx, versioned(c.newer))
			return nil, err
		})
		select {
		case <-entered:
		case <-newer.ended:
			e.Fatalf("message %q ended without its handler, with error %v", c.newer, newer.err)
		}
		if c.ends == nil {
			_, err := e.guarded(suite, time.Millisecond, nil).Process(e.ctx, versioned(c.older.payload))
			e.wantError(err, yekbar.ErrInFlight)
		}
		var r yekbar.Result
		second := e.guarded(suite, longWait, nil)
		older := e.start(func() (_ []yekbar.Claimed, err error) {
			r, err = second.Process(e.ctx, versioned(c.older.payload))
			return nil, err
		})
		e.blocked(older)
		release <- c.ends
		e.await(newer, "the newer message")
		e.await(older, "the older message")
		e.wantStep(c.older, r, older.err)
	}
}

func outdatedReplay[Tx any](e *env[Tx]) {
	c, replays := e.guarded(suite, longWait, nil), e.backend
	e.bury("old", func(h *yekbar.HeldMessage) { h.Message.Payload = []byte("a 7") })
	e.wantSteps(c, versionStep{"a 8", "applied"})
	e.age()
	e.later(2 * time.Minute)
	e.done("Prune", func() error { _, _, err := e.backend.Prune(e.ctx, suite, 10); return err })
	e.wantClaims(1)

	dead := e.one("old")
	bulk := storage.BulkReplay{Batch: "b", Consumer: suite, End: dead.Position, Messages: map[string]yekbar.Version{"old": storage.HoldVersion(dead)}}
	get(e, "ReplayMany", func() ([]string, error) { return replays.ReplayMany(e.ctx, bulk, someone) })
	r, err := c.ProcessHeld(e.ctx, e.takeOne())
	e.wantStep(versionStep{"a 7", "outdated"}, r, err)
	e.wantHeld(0)
	if got := e.audit(yekbar.AuditFilter{Consumer: suite, MessageID: "old"}); len(got) != 2 || got[0].Action != "outdated" || !strings.Contains(got[0].By.Reason, r.Why) {
		e.Errorf("the audit log has %d entries of the message, want the replay, and one that says why it was skipped", len(got))
	}
	all := get(e, "Replays", func() ([]storage.ReplayProgress, error) { return replays.Replays(e.ctx, storage.ReplayFilter{}) })
	if len(all) != 1 || all[0].Outdated != 1 || all[0].Applied != 0 {
		e.Errorf("the progress is %+v, want one outdated message", all)
	}
}

func resetEntity[Tx any](e *env[Tx]) {
	c, s := e.guarded(suite, longWait, nil), e.backend
	reset := func(from int64, to *yekbar.Entity) func() error {
		return func() error { return s.ResetEntity(e.ctx, suite, yekbar.Entity{Name: "a", Version: from}, to, someone) }
	}
	e.refused("ResetEntity of an unknown entity", yekbar.ErrChanged, reset(0, nil))
	e.wantSteps(c, versionStep{"a 999", "applied"}, versionStep{"b 5", "applied"})
	e.refused("ResetEntity of another version", yekbar.ErrChanged, reset(8, nil))
	e.done("ResetEntity", reset(999, &yekbar.Entity{Version: 8}))
	e.wantEntities(suite, "", 9, "a 8 ", "b 5 b/5")
	e.wantSteps(c, versionStep{"a 7", "outdated"}, versionStep{"a 9", "applied"})
	e.done("ResetEntity", reset(9, nil))
	e.wantSteps(c, versionStep{"a 1", "applied"}, versionStep{"b 1", "outdated"})
	if got := e.audit(yekbar.AuditFilter{}); len(got) != 2 || got[1].Action != "reset" || got[1].MessageID != "a/999" || !strings.Contains(string(got[1].Detail), "999") {
		e.Errorf("the audit log has %d entries, want two resets with their messages and versions", len(got))
	}
}

func entitiesAreRenamed[Tx any](e *env[Tx]) {
	e.wantSteps(e.guarded("former", longWait, nil), versionStep{"a 9", "applied"}, versionStep{"b 1", "applied"}, versionStep{"c 7", "applied"})
	e.wantSteps(e.guarded(suite, longWait, nil), versionStep{"a 2", "applied"}, versionStep{"b 8", "applied"})
	e.done("Register", func() error {
		return e.backend.Register(e.ctx, storage.Registration{Consumer: suite, FormerNames: []string{"former"}})
	})
	e.wantEntities(suite, "", 9, "a 9 a/9", "b 8 b/8", "c 7 c/7")
	e.wantEntities("former", "", 9)
}
