package upkeep_test

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// An advice is a row of a table of advice.
type advice struct {
	name  string
	on    []string
	cause step
	// refusal is a part of the error with which the shop's start ends. It is "" if only doctor is asked.
	refusal string
	// doctor is a part of doctor's finding. The default is refusal.
	doctor string
	// follow does what the message says. By default, the SQL in the message is run.
	follow step
}

// A step is something that a person does.
type step func(*site)

func run(statements string) step { return func(s *site) { s.exec(statements) } }

func migrate(s *site) { s.migrate() }

func migrateTo(version int) step {
	return func(s *site) { must.Succeed(s, whole.SQLOf(s.open()).MigrateTo(s.Context(), version)) }
}

// followAll tries each row on a new database of each of its kinds.
func followAll(t *testing.T, rows []advice) {
	t.Parallel()
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) { each(t, row.on, row.try) })
	}
}

// try causes the fault after a first order, and follows the advice. Meanwhile a copy of that
// order and a new one wait in the broker. Each order must take effect once.
func (a advice) try(s *site) {
	s.sell(s.migrate(), "old")
	a.cause(s)
	s.order("old", "new")

	finding := cmp.Or(a.doctor, a.refusal)
	message := s.awaitDoctor(finding, true)
	if a.refusal != "" {
		message = s.wantError(s.refusal(), a.refusal)
	}

	if a.follow != nil {
		a.follow(s)
	} else {
		s.runPrintedSQL(message)
	}

	s.awaitDoctor(finding, false)
	st := s.open()
	s.wantSoundTables(st)
	s.sell(st)
	s.wantTimes(1, "old", "new")
}

// refusal starts the shop, and returns the error with which it ends.
func (s *site) refusal() error {
	p := s.start(s.open())
	select {
	case <-p.ended:
	case <-time.After(time.Minute):
		s.Fatal("the shop was not refused")
	}
	return p.err
}

// awaitDoctor waits until doctor says a text, or no longer says it, and returns those findings.
// Servers take a moment to load a setting or to end a session.
func (s *site) awaitDoctor(text string, says bool) string {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()

	st := s.open()
	for {
		if found := s.complaints(st, text); says == (len(found) > 0) {
			return strings.Join(found, "\n")
		}
		// InnoDB renews its list of transactions only after 0.1 s without a reader.
		if !wait.For(ctx, 200*time.Millisecond) {
			s.Fatalf("want %q to be said: %t; doctor says %q", text, says, s.complaints(st, ""))
		}
	}
}
