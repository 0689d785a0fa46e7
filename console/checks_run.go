package console

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// The checks are slow, so viewers share their findings for a minute. But findings hold only for
// the situation in which they were made. After a change, the pages show new findings, or none.

// A checkRun is one run of the checks.
type checkRun struct {
	*reading
	situation string
	findings  []Finding // set before the reading is done; nil: the run has failed
}

// situation describes the things whose change outdates the findings.
func (v *visit) situation() string {
	if v.summary == nil {
		return ""
	}

	// The audit log has the changes of all people, also those made by a command or in another console.
	lastChange := read(v, usual, v.lastChange, "last change")().Value
	text := fmt.Sprint(lastChange, v.readOutbox()().Value.Relays > 0)

	for _, c := range v.summary.Consumers {
		text += fmt.Sprintln(c.Name, c.Paused != nil, c.SelfPaused != nil, c.Silent, c.Unknown > 0)
	}
	return text
}

// lastChange returns the ID of the newest audit entry that may change a finding, or 0.
func (v *visit) lastChange(ctx context.Context) (int64, error) {
	log, err := v.op.Audit(ctx, operate.ListFilter{Limit: pageRows, NoDetail: true})
	for _, e := range log.Entries {
		// Workers write the last two by themselves, maybe all the time.
		if !slices.Contains([]string{audit.Show, audit.Outdated, audit.Expire}, e.Action) {
			return e.ID, nil
		}
	}
	return 0, err
}

// findings runs the checks if they are due, and waits for them for some time. Then it returns
// the last findings of the present situation. They are nil if there are none yet.
func (v *visit) findings(wait time.Duration) part[[]Finding] {
	situation := v.situation()
	timeout := time.After(wait)
	for {
		run := v.runChecks(situation)
		select {
		case <-run.done:
			if run.situation == situation {
				return part[[]Finding]{run.findings, run.err}
			}
		case <-timeout:
			return part[[]Finding]{Value: v.reads.lastFindings(situation)}
		case <-v.r.Context().Done():
			return part[[]Finding]{Err: v.r.Context().Err()}
		}
	}
}

// runChecks returns a recent run for a situation, or starts one. But if a run for another situation
// has not ended, it returns that run: two at a time would leave the pages no connection.
func (v *visit) runChecks(situation string) *checkRun {
	s := v.reads
	s.mu.Lock()
	defer s.mu.Unlock()

	if run := s.latest; run != nil {
		isRecent := run.situation == situation && !run.hasExpired()
		if isRecent || run.isRunning() {
			return run
		}
	}

	run := &checkRun{situation: situation}
	run.reading = s.start(v.lengthen(checking), func(ctx context.Context) (any, error) {
		deadline, _ := ctx.Deadline()
		v.watch("Checks", max(0, time.Until(deadline)), func() { run.findings = append([]Finding{}, v.config.Checks(ctx)...) })
		return nil, ctx.Err() // checks that ran out of time may hide a problem
	})
	s.previous = s.latest
	s.latest = run
	return run
}

// lastFindings returns the newest findings of a situation, or nil.
func (s *reads) lastFindings(situation string) []Finding {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, run := range []*checkRun{s.latest, s.previous} {
		if run != nil && !run.isRunning() && run.situation == situation {
			return run.findings
		}
	}
	return nil
}
