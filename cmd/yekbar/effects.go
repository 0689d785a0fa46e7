package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

type effectsCommands struct {
	List     effectsListCommand     `cmd:"" help:"List effects that need a person, the most urgent first."`
	Show     effectsShowCommand     `cmd:"" help:"Show an effect with its calls, idempotency key, errors and payload."`
	Resolve  effectsResolveCommand  `cmd:"" help:"Resolve effects: the call was made, make it again, or give it up."`
	Restored effectsRestoredCommand `cmd:"" help:"After a database restore: don't make calls a second time."`
}

const (
	effectsAbout = `An effect is a call to another system, such as a payment. A transaction plans it, and a worker makes the call after COMMIT.`
	callFields   = `effect_state (as above), calls (begun), unclear_calls (of these, calls that may have taken effect), first_unclear_call_at, last_call_at, answered`
)

type effectsListCommand struct {
	databaseFlags
	jsonFlag
	pageFlags
	State  string `placeholder:"STATE" help:"Only effects in this state."`
	All    bool   `help:"Effects in every state."`
	Error  string `placeholder:"TEXT" help:"Only effects whose last error contains this text. … or ... matches anything."`
	Cause  string `placeholder:"ID" help:"Only the effects that yekbar dead causes counts under this ID."`
	Effect string `arg:"" optional:"" help:"Only this effect. Default: all."`
}

// Help returns what --help prints below the summary.
func (effectsListCommand) Help() string {
	return effectsAbout + `

By default, the list has the effects that are unknown or failed, and the unfinished ones for which a call began over five minutes ago. It counts the others.

` + terminal.EffectStatesHelp() + `

--after requires --state: the next page is only of one state.

JSON: effects[]: the fields of yekbar dead list, and ` + callFields + `; counts{} by state, also of effects that are not listed; next_after (with --state) if there are more effects.

Examples:

    yekbar effects list
    yekbar effects list charge-card --state waiting --limit 10
    yekbar effects list --json | jq .counts.unknown

` + exitStatuses
}

// Run prints the list.
func (c *effectsListCommand) Run(p *program) error {
	return c.withSession(p, c.JSON, func(ctx context.Context, s *session) error {
		return s.out.Print(s.Effects(ctx, operate.EffectFilter{Effect: c.Effect, State: operate.EffectState(c.State), All: c.All, Error: c.Error, Cause: c.Cause, After: c.After, Limit: c.Limit}))
	})
}

type effectsShowCommand struct {
	databaseFlags
	jsonFlag
	Raw       string `placeholder:"FILE" help:"Write the payload to this new file instead of the terminal. - writes it to standard output, and prints nothing else."`
	Answer    string `placeholder:"FILE" help:"Write the stored answer to this new file, in the same way."`
	Effect    string `arg:"" help:"The effect's name."`
	MessageID string `arg:"" help:"The ID, as sent or as the list prints it."`
}

// Help returns what --help prints below the summary.
func (effectsShowCommand) Help() string {
	return `Prints how many calls have begun and how many of them may have taken effect, the idempotency key, the answer if it is stored, and the commands that a person may want next. ` + showHelp + `

` + terminal.EffectStatesHelp() + `

JSON: the fields of yekbar dead show, and ` + callFields + `, key, answer{text or base64} or null.

Examples:

    yekbar effects show charge-card order-1017
    yekbar effects show charge-card order-1017 --answer answer.json

` + exitStatuses
}

// Run prints the effect.
func (c *effectsShowCommand) Run(p *program) error {
	return c.withSession(p, c.JSON, func(ctx context.Context, s *session) error {
		toOut := c.Raw == "-" || c.Answer == "-"
		switch {
		case toOut && c.JSON:
			return operate.Refused("--raw - or --answer -, and --json exclude each other: both write to standard output")
		case toOut && c.Raw != "" && c.Answer != "":
			return operate.Refused("--raw and --answer exclude each other if one of them is -, which prints nothing else")
		}
		e, err := s.ShowEffect(ctx, c.Effect, c.MessageID, operate.Related{Order: !toOut})
		if err != nil {
			return err
		}
		return s.out.Effect(e, c.Raw, c.Answer)
	})
}

type effectsResolveCommand struct {
	changeFlags
	limitFlag
	Done           bool     `help:"The call was made: only make the change that follows."`
	Again          bool     `help:"Make the call again, with the same idempotency key."`
	Drop           bool     `help:"Give it up: make neither the call nor the change that follows."`
	Answer         string   `placeholder:"FILE" help:"With --done: what the destination answered to this one effect; - reads standard input. Default: the stored answer, or an empty one."`
	NewKey         bool     `help:"With --again: use a new idempotency key."`
	EvenIfAnswered bool     `help:"With --again: also if an answer is stored, so that the call was certainly made."`
	All            bool     `help:"All unknown effects of this name, instead of IDs. --error and --cause narrow them down."`
	Error          string   `placeholder:"TEXT" help:"With --all: only effects whose last error contains this text. … or ... matches anything."`
	Cause          string   `placeholder:"ID" help:"With --all: only the effects that yekbar dead causes counts under this ID."`
	DryRun         bool     `help:"List the effects that would be changed, with the dangers, and change nothing."`
	Yes            bool     `help:"With --all: don't ask before the change."`
	Effect         string   `arg:"" help:"The effect's name."`
	MessageID      []string `arg:"" optional:"" help:"The IDs, as sent or as the list prints them."`
}

// Help returns what --help prints below the summary.
func (effectsResolveCommand) Help() string {
	return `Use it for effects that are unknown or failed. First find out, at the destination, whether the call was made. Then use exactly one of these:

    --done   It was made. A worker makes the change that follows, with the
             answer, and without a call.
    --again  It was not made. A worker makes the call again.
    --drop   Nobody needs it any more. yekbar dead restore takes it back.

--drop doesn't stop a call that has begun, and the command warns of one. If that call succeeds, the worker logs a warning and stores the answer.

--again sends the same idempotency key as before. A destination that remembers the key answers as it did the first time, and does nothing twice. A destination that has forgotten the key, or never looks at keys, does it a second time if the first call was made. So make sure that it was not.

--new-key is right if the destination answers the old key with the same refusal or error again and again. It is wrong if an earlier call may have been made: the destination can't recognise the repetition, and does it twice.

--answer stores the bytes of the file unchanged, also the line end that an editor adds. The function that makes the change gets them as if the destination had sent them.

` + manyHelp + `

` + eachFields + `

Examples:

    yekbar effects resolve charge-card order-1017 --done --answer charge.json \
        --reason 'the payment is in their list'
    yekbar effects resolve charge-card order-1017 --again \
        --reason 'they never got it'
    yekbar effects resolve charge-card --all --again --error 'no route to host' \
        --reason 'their firewall blocked us' --dry-run

` + exitStatuses
}

// Run resolves the effects.
func (c *effectsResolveCommand) Run(p *program) error {
	if err := c.checkFlags(); err != nil {
		return &statusError{exitUsage, err}
	}
	var answer []byte // nil: a stored answer stays
	if c.Answer != "" {
		var err error
		if answer, err = readAll(p, c.Answer); err != nil {
			return &statusError{exitUsage, fmt.Errorf("--answer: %w", err)}
		}
	}
	return carryOut(p, &c.changeFlags, p.decision(c.DryRun, c.Yes), func(ctx context.Context, s *session) (*bulkPlan, error) {
		choice := operate.Choice{Consumer: c.Effect, IDs: c.MessageID, All: c.All, Error: c.Error, Cause: c.Cause, Limit: c.Limit}
		switch {
		case c.Done:
			return s.PlanDone(ctx, choice, answer)
		case c.Again:
			return s.PlanAgain(ctx, choice, operate.AgainOptions{NewKey: c.NewKey, EvenIfAnswered: c.EvenIfAnswered})
		}
		return s.PlanDrop(ctx, choice)
	})
}

func (c *effectsResolveCommand) checkFlags() error {
	ways := 0
	for _, way := range []bool{c.Done, c.Again, c.Drop} {
		if way {
			ways++
		}
	}
	switch {
	case ways != 1:
		return errors.New("what became of the call? Use exactly one of --done (it was made), --again (make it again) and --drop (give it up)")
	case c.Answer != "" && !c.Done:
		return errors.New("--answer requires --done")
	case (c.NewKey || c.EvenIfAnswered) && !c.Again:
		return errors.New("--new-key and --even-if-answered require --again")
	}
	return nil
}

type effectsRestoredCommand struct {
	changeFlags
	DryRun bool   `help:"Count the effects that would be changed, and change nothing."`
	Effect string `arg:"" help:"The effect's name."`
}

// Help returns what --help prints below the summary.
func (effectsRestoredCommand) Help() string {
	return `Use it after the database was restored, or failed over, to an earlier moment. Calls may have been made since that moment, and the database doesn't know of them. Without this command, workers make these calls a second time. Prefer yekbar recover, which does all of these steps:

    1. Before you start any worker: yekbar pause NAME.
    2. Run yekbar rewind for the consumers that plan the effect. Start all
       workers, and wait until the consumers have handled the old messages
       again: that plans the effects again that were lost.
    3. Run yekbar effects restored NAME.
    4. yekbar resume NAME. If a worker has raised the alarm of a restore, this
       is refused, and you need yekbar recover.

The command treats every effect that is still to be made as one whose call may have been made. A worker then does what it always does with such a call: it repeats the call with the same idempotency key while Config.Repeat allows that, or asks the destination (Config.Ask), or leaves the effect to a person as unknown.

An effect that was planned again can take effect twice: if it has another key now, or if the destination forgets the key. Config.Repeat counts from the new plan. yekbar recover prevents both.

JSON: action, consumer, by, reason, warnings[], effects (how many), dry_run.

Examples:

    yekbar effects restored charge-card --dry-run --reason 'restored to 12:00'
    yekbar effects restored charge-card --reason 'restored to 12:00'

` + exitStatuses
}

// Run marks the effects.
func (c *effectsRestoredCommand) Run(p *program) error {
	return carryOut(p, &c.changeFlags, terminal.Decision{DryRun: c.DryRun}, func(ctx context.Context, s *session) (*operate.Plan[operate.Assumed], error) {
		return s.PlanRestored(ctx, c.Effect)
	})
}
