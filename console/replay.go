package console

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// A replayPage shows the progress of one replay.
type replayPage struct {
	operate.Batch
	Shares []share
	Paused bool
	Silent bool
	Rest   int // dead messages that still have its cause
}

// A share is a part of the bar that shows the progress.
type share struct {
	Text, Class string
	Messages    int
	X, Width    string
}

func (v *visit) readBatch(id string) part[operate.Batch] {
	return read(v, following, func(ctx context.Context) (operate.Batch, error) { return v.op.Batch(ctx, id) }, "batch", id)()
}

func (v *visit) replay() error {
	id := v.query.Get("batch")
	if id == "" {
		return v.refuse(v.t("{0} is missing.", code("batch")))
	}

	batch := v.readBatch(id)
	if batch.Err != nil {
		return batch.Err
	}
	b := batch.Value
	p := replayPage{Batch: b, Shares: v.shares(b)}

	// A replay makes no progress while its consumer is paused or has no worker.
	if c := v.counted(b.Consumer); c != nil {
		p.Paused = c.Paused != nil || c.SelfPaused != nil
		p.Silent = c.Silent
	}

	// When each message was tried, the page counts the dead messages that still have this cause.
	if b.Waiting == 0 {
		for _, g := range v.readFailures("dead", b.Consumer)().Value.Groups {
			if replaysCause(b, g) {
				p.Rest = len(g.Messages)
			}
		}
	}

	v.agrees = []string{audit.Stop} // a stopped replay never goes on
	return v.render("replay", v.s("Replay"), p)
}

// shares returns the parts of a replay's bar, from left to right.
func (v *visit) shares(b operate.Batch) []share {
	shares := []share{
		{Text: v.s("Applied"), Class: "f-good", Messages: b.Applied},
		{Text: v.s("Skipped as outdated"), Class: "f-muted", Messages: b.Outdated},
		{Text: v.s("Died again"), Class: "f-dead", Messages: b.Died},
		{Text: v.s("Failed, will be tried again"), Class: "f-wait", Messages: b.Retrying},
		{Text: v.s("Not tried yet"), Class: "f-soft", Messages: b.Waiting},
		{Text: v.s("Stopped"), Class: "f-muted", Messages: b.Stopped},
		{Text: v.s("Changed by somebody else"), Class: "f-doubt", Messages: b.Other},
	}

	before := 0
	for i := range shares {
		s := &shares[i]
		s.X = percent(float64(before) / float64(b.Messages))
		s.Width = percent(float64(s.Messages) / float64(b.Messages))
		before += s.Messages
	}
	return shares
}
