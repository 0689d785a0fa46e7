package yekbartest

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// An Output is a planned effect, a timer that is set, or a message in the outbox.
type Output struct {
	Effect string // the effect's name; "" for other outputs
	yekbar.Message
	Timer string // the timer's name; "" for other outputs
}

// String returns one line:
//
//	effect charge-card: {"cents":900}
//	timer idle key=s1: {"watts":7000}
//	outbox stock type=taken key=tea: {"units":2}
//
// It leaves out ID, time and headers, which can differ in each database, and a type that
// is the same as the topic.
func (o Output) String() string {
	line := "outbox " + oneLine(o.Topic)
	switch {
	case o.Effect != "":
		line = "effect " + oneLine(o.Effect)
	case o.Timer != "":
		line = "timer " + oneLine(o.Timer)
	}
	if o.Type != "" && o.Type != o.Topic {
		line += " type=" + oneLine(o.Type)
	}
	if o.Subject != "" {
		line += " subject=" + oneLine(o.Subject)
	}
	if o.OrderingKey != "" {
		line += " key=" + oneLine(o.OrderingKey)
	}
	return line + ": " + oneLine(string(o.Payload))
}

func oneLine(text string) string {
	if strconv.CanBackquote(text) {
		return text
	}
	return strconv.Quote(text)
}

// Outputs returns the planned effects and the timers of a store, and then the messages in its outbox,
// each oldest first. Use it in tests of your own, such as that of an HTTP handler, while no
// worker of effects and no relay runs.
func Outputs[Tx any](ctx context.Context, store yekbar.Store[Tx]) (all []Output, err error) {
	backend, err := storage.Of(store)
	if err != nil {
		return nil, fmt.Errorf("yekbartest: %w", err)
	}

	for h, err := range backend.Held(ctx, yekbar.HeldFilter{State: yekbar.StateParked}) {
		if err != nil {
			return nil, fmt.Errorf("yekbartest: read the planned effects and the timers: %w", err)
		}
		switch h.Reason {
		case yekbar.ReasonPlanned:
			all = append(all, Output{Effect: h.Consumer, Message: h.Message})
		case yekbar.ReasonTimer:
			all = append(all, Output{Timer: h.Consumer, Message: h.Message})
		}
	}
	slices.Reverse(all)

	for row, err := range backend.OutboxQueue().Rows(ctx, outboxtable.Filter{}) {
		if err != nil {
			return nil, fmt.Errorf("yekbartest: read the outbox: %w", err)
		}
		all = append(all, Output{Message: row.Message})
	}
	return all, nil
}

// state returns the lines of Instance.State and of the outputs, sorted.
func (r *trial[Tx]) state() (string, error) { return r.stateWith(r.Describe) }

func (r *trial[Tx]) stateWith(describe func(Output) string) (rows string, err error) {
	if r.State != nil {
		if rows, err = r.State(r.ctx); err != nil {
			return "", fmt.Errorf("yekbartest: Instance.State: %w", err)
		}
	}
	outputs, err := r.outputs(describe)
	return sortLines(append(outputs, rows)), err
}

func (r *trial[Tx]) outputs(describe func(Output) string) (texts []string, err error) {
	if describe == nil {
		describe = Output.String
	}
	all, err := Outputs(r.ctx, r.Store)
	for _, o := range all {
		texts = append(texts, describe(o))
	}
	return texts, err
}

// checkOutputs compares the outputs with Fixture.WantOutputs.
func (r *trial[Tx]) checkOutputs() error {
	found, err := r.outputs(r.Describe)
	if err != nil || r.WantOutputs == nil {
		return err
	}
	return r.wantSame(sortLines(r.WantOutputs), sortLines(found), "the planned effects and the outbox differ from Fixture.WantOutputs",
		"The handler plans or adds something else. If it has a value from a sequence, the clock or chance, leave that out with Fixture.Describe.")
}

func sortLines(texts []string) string {
	return strings.Join(slices.Sorted(slices.Values(lines(strings.Join(texts, "\n")))), "\n")
}
