package yekbartest

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/chosenids"
)

// This file finds a handler that builds the IDs of its outputs from m.ID.

const borrowsID = "The handler builds that ID from m.ID. But m.ID lacks the CloudEvents source, and stays empty if Config.ID reads the ID from the payload. " +
	"So several messages get one effect. Leave the ID empty, and Yekbar derives it."

// sharesOutputID reports whether the consumer has seen two samples that give their outputs one ID.
// err is the error of the last sample.
func (r *trial[Tx]) sharesOutputID(err error) bool {
	if errors.Is(err, chosenids.ErrBorrowed) {
		return true
	}
	return slices.ContainsFunc(r.process.Warnings(), func(w yekbar.Warning) bool { return w.Mend == chosenids.LeaveEmpty })
}

// checkEmptyID looks for an output whose ID is a constant and an empty m.ID. It applies the samples
// to another database, with a marker as m.ID, and looks where the marker goes.
func (r *trial[Tx]) checkEmptyID() error {
	markers := regexp.MustCompile(`sample-\d+-marker`)

	plain, err := Outputs(r.ctx, r.Store)
	lacksID := func(m *yekbar.Message) bool { return m.ID == "" }
	if err != nil || len(plain) == 0 || !slices.ContainsFunc(r.Messages, lacksID) {
		return err
	}
	other, err := newTrial(r.t, r.proof, r.check)
	if err != nil {
		return err
	}

	for i, m := range r.Messages {
		marked := *m
		marked.ID = cmp.Or(m.ID, fmt.Sprintf("sample-%d-marker", i))
		_, _ = other.process.Process(r.ctx, &marked) // a handler may refuse the marker; then no output has it
	}
	outputs, err := Outputs(r.ctx, other.Store)
	uses := map[string]int{}
	for _, o := range outputs {
		id := markers.ReplaceAllString(o.ID, "")
		wasPlanned := slices.ContainsFunc(plain, func(p Output) bool { return p.ID == id })
		if id == o.ID || !wasPlanned {
			continue
		}

		// With several samples, the rest of the ID may tell them apart.
		place := o.Effect + " " + o.Topic + " " + id
		uses[place]++
		if uses[place] > 1 || len(r.Messages) == 1 {
			return r.failure(fmt.Sprintf("an effect or an outbox message has the ID %q, because m.ID is empty", id), borrowsID)
		}
	}
	return err
}
