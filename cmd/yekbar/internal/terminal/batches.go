package terminal

import (
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// Batches prints the progress of bulk replays, unless err is set. It returns err.
func (p *Printer) Batches(all []operate.Batch, err error) error {
	if err != nil || p.Object(map[string][]operate.Batch{"batches": all}) {
		return err
	}
	if len(all) == 0 {
		p.Say("there was no yekbar dead replay --all yet")
	}
	for _, b := range all {
		p.Say("%s  %s  %s  %s", words.Safe(b.ID), words.Time(b.At.Time), words.ShellQuote(b.Consumer), words.Safe(b.HeldAs))
		if b.Pattern != "" {
			p.detail("", words.Safe(b.Pattern))
		}
		p.Say("    %s", Wrap(b.By+": "+b.Reason, 4))
		p.Say("    %s", counts(b))
		p.batchSteps(b, "    ")
	}
	return nil
}

// counts lists the messages of a batch by their outcome.
func counts(b operate.Batch) string {
	parts := []string{fmt.Sprintf("%d of %s applied", b.Applied, messages(b.Messages))}
	for _, c := range []struct {
		n    int
		what string
	}{{b.Outdated, "skipped as outdated"}, {b.Waiting, "waiting"}, {b.Retrying, "retrying"}, {b.Died, "died again"}, {b.Stopped, "stopped"}, {b.Other, "other"}} {
		if c.n > 0 {
			parts = append(parts, fmt.Sprint(c.n, " ", c.what))
		}
	}
	return strings.Join(parts, ", ")
}

// batchSteps prints the next commands for a batch.
func (p *Printer) batchSteps(b operate.Batch, indent string) {
	if !b.EndsAt.IsZero() {
		p.Say("%sthe last is due at %s", indent, words.Time(b.EndsAt.Time))
		p.Say("%sstop: %s", indent, p.line(stopCommand(b.ID)))
	}
	if b.Retrying > 0 {
		p.Say("%swhy do they fail? %s", indent, p.line(operate.Run("parked list", b.Consumer)))
	}
	if b.Died > 0 {
		p.Say("%swhy did they die? %s", indent, p.line(operate.Run("dead causes", b.Consumer)))
	}
}

func stopCommand(batch string) operate.Command { return operate.Run("dead stop", batch).WithReason() }

// Following is for operate.Operator.Follow.
func (p *Printer) Following(b operate.Batch, stalled bool) error {
	p.Note("%s", counts(b))
	if stalled {
		p.Note("no worker takes the messages that are due. The consumer may be paused or stopped, or they wait for earlier messages of their ordering keys: %s",
			p.line(operate.Run("status", b.Consumer)))
	}
	return p.err
}

// batch prints the batch of a replay, and the commands that follow and stop it.
func (p *Printer) batch(r *operate.Changes) {
	p.Say("batch: %s", r.Batch)
	p.Say("follow: %s", p.line(operate.Run("dead progress", r.Batch)))
	if r.Action == audit.Replay && r.Changed > 0 {
		p.Say("stop: %s", p.line(stopCommand(r.Batch)))
	}
}
