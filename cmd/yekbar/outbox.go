package main

import (
	"context"
	"errors"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

type outboxCommands struct {
	List    outboxListCommand    `cmd:"" help:"List messages of the outbox, oldest first."`
	Show    outboxShowCommand    `cmd:"" help:"Show a message of the outbox with its errors and payload."`
	Retry   outboxRetryCommand   `cmd:"" help:"Send messages of the outbox now, and reset their attempts. Or confirm a new destination."`
	Discard outboxDiscardCommand `cmd:"" help:"Delete unsent messages from the outbox."`
	Restore outboxRestoreCommand `cmd:"" help:"Take discarded messages back into the outbox."`
	Stats   outboxStatsCommand   `cmd:"" help:"Count the messages of the outbox, and its relays."`
	Install outboxInstallCommand `cmd:"" help:"Let triggers and programs in other languages add messages with SQL."`
}

const (
	outboxListFields = `JSON: messages[]: position, id, source, type, topic, ordering_key, state (waiting, sent, dead), held (it or an earlier message of its ordering key has failed), attempts, errors[], error_stamps[] (at and release of each error, if known), added_at, due_at, sent_at, payload_bytes; next_after if there are more messages.`
	outboxShowFields = `JSON: the fields of the list, and subject, time, headers[]{name, value}, payload. Values are {text} if they are UTF-8, else {base64}.`
	outboxEachFields = `JSON: action, by, reason, done[], not_done[]{position, error}; with --dry-run also dry_run and chosen[]. With --all, not_done[] ends after 5000 messages, and more_not_done counts the others.`
)

// topicFlags select messages of the outbox.
type topicFlags struct {
	Topic string `placeholder:"TOPIC" help:"Only messages of this topic."`
	Key   string `placeholder:"KEY" help:"Only messages with this ordering key."`
}

type outboxListCommand struct {
	databaseFlags
	jsonFlag
	pageFlags
	topicFlags
	State string `placeholder:"STATE" help:"Only messages in this state: waiting, dead, or sent (a relay with --keep leaves sent messages in the table). scheduled selects the waiting messages that are due later, which yekbar outbox stats counts as scheduled or retrying."`
}

// Help returns what --help prints below the summary.
func (outboxListCommand) Help() string {
	return `Prints each message's position, ID, state, age, attempts and last error. The other outbox commands take the position. IDs are quoted so that you can paste them into a shell.

A message is dead, and needs a person's decision, if

    it failed as often as the relay allows (--max-attempts),
    it is too large for its destination, or
    no route of the relay matches its topic.

` + outboxListFields + `

Examples:

    yekbar outbox list
    yekbar outbox list --state dead --topic orders.accepted --limit 10
    yekbar outbox list --json | jq -r '.messages[].id'

` + exitStatuses
}

// Run prints the list.
func (c *outboxListCommand) Run(p *program) error {
	return c.withSession(p, c.JSON, func(ctx context.Context, s *session) error {
		return s.out.Print(s.OutboxList(ctx, operate.OutboxFilter{Topic: c.Topic, Key: c.Key, State: c.State, After: c.After, Limit: c.Limit}))
	})
}

type outboxShowCommand struct {
	databaseFlags
	jsonFlag
	Raw      string `placeholder:"FILE" help:"Write the payload to this new file instead of the terminal. - writes it to standard output, and prints nothing else."`
	Position int64  `arg:"" help:"The position, as the list prints it."`
}

// Help returns what --help prints below the summary.
func (outboxShowCommand) Help() string {
	return showHelp + `

` + outboxShowFields + `

Examples:

    yekbar outbox show 4711
    yekbar outbox show 4711 --raw payload.json

` + exitStatuses
}

// Run prints the message.
func (c *outboxShowCommand) Run(p *program) error {
	return c.withSession(p, c.JSON, func(ctx context.Context, s *session) error {
		if c.Raw == "-" && c.JSON {
			return operate.Refused("--raw - and --json exclude each other: both write to standard output")
		}
		d, err := s.OutboxShow(ctx, c.Position)
		if err != nil {
			return err
		}
		return s.out.Outgoing(d, c.Raw)
	})
}

// outboxChooseFlags choose the messages that a command changes.
type outboxChooseFlags struct {
	changeFlags
	topicFlags
	Error    string  `placeholder:"TEXT" help:"Only messages whose last error contains this text. … or ... matches anything."`
	All      bool    `help:"All dead messages, instead of positions. --topic, --key and --error narrow them down."`
	DryRun   bool    `help:"List the messages that would be changed, and change nothing."`
	Yes      bool    `help:"With --all: don't ask before the change."`
	Position []int64 `arg:"" optional:"" help:"The positions, as the list prints them."`
}

func (c *outboxChooseFlags) change(p *program, plan func(*session, context.Context, operate.OutboxChoice) (*bulkPlan, error)) error {
	return carryOut(p, &c.changeFlags, p.decision(c.DryRun, c.Yes), func(ctx context.Context, s *session) (*bulkPlan, error) {
		return plan(s, ctx, operate.OutboxChoice{Positions: c.Position, All: c.All, Topic: c.Topic, Key: c.Key, Error: c.Error})
	})
}

type outboxRetryCommand struct {
	outboxChooseFlags
	ConfirmMove *int64 `placeholder:"NUMBER" help:"Instead of retrying messages: give the outbox the destinations of the relay whose refusal has this number."`
}

// Help returns what --help prints below the summary.
func (outboxRetryCommand) Help() string {
	return `A relay sends the messages within seconds, with the same IDs. Messages of the same ordering key that waited for them follow. If the relay went on after a dead message, the later messages of its key have been sent already.

` + manyHelp + `

A relay is refused if it has other destinations than the outbox's earlier relays. If they have moved, or this database is a copy with a broker of its own, use --confirm-move with the number from the relay's error. All messages then go to the new destinations, and running relays with the old ones stop publishing. The way back needs the same step. Never use it for a second service: give that one its own tables.

` + outboxEachFields + ` With --confirm-move: action, by, reason, refusal, refused_at, why, programs[]; with --dry-run also dry_run.

Examples:

    yekbar outbox retry 4711 --reason 'the queue was bound'
    yekbar outbox retry --all --topic orders.accepted --by ada \
        --reason 'the broker takes larger messages now'
    yekbar outbox retry --confirm-move 17 --reason 'the partner has a new URL'

` + exitStatuses
}

// Run retries the messages, or confirms a move.
func (c *outboxRetryCommand) Run(p *program) error {
	if c.ConfirmMove == nil {
		return c.change(p, (*session).PlanOutboxRetry)
	}

	choosesMessages := c.All || len(c.Position) > 0 || c.Topic+c.Key+c.Error != ""
	if choosesMessages {
		return &statusError{exitUsage, errors.New("--confirm-move is for the whole outbox: use it without positions, --all, --topic, --key and --error")}
	}
	return carryOut(p, &c.changeFlags, p.decision(c.DryRun, c.Yes), func(ctx context.Context, s *session) (*operate.Plan[operate.Move], error) {
		return s.PlanOutboxMove(ctx, *c.ConfirmMove)
	})
}

type outboxDiscardCommand struct{ outboxChooseFlags }

// Help returns what --help prints below the summary.
func (outboxDiscardCommand) Help() string {
	return `The messages are never sent. You can also discard a message that is only waiting: name its position. The audit log keeps a copy of each, and yekbar outbox restore takes it back. Messages of the same ordering key that waited for them are sent.

` + manyHelp + `

` + outboxEachFields + `

Examples:

    yekbar outbox discard 4711 --reason 'a test order'
    yekbar outbox discard --all --topic old.topic \
        --reason 'nobody reads it any more'

` + exitStatuses
}

// Run discards the messages.
func (c *outboxDiscardCommand) Run(p *program) error {
	return c.change(p, (*session).PlanOutboxDiscard)
}

type outboxRestoreCommand struct {
	restoreFlags
	MessageID []string `arg:"" optional:"" help:"The IDs, as sent or as yekbar audit prints them."`
}

// Help returns what --help prints below the summary.
func (outboxRestoreCommand) Help() string {
	return `Discarded messages are added to the outbox again, with their IDs and content, and a relay sends them. They come after the messages of their ordering keys that were added later.

Messages that an older release discarded can't be restored, because it kept no copies.

` + eachFields + `

Examples:

    yekbar outbox restore 0198c5f2-7a1e --reason 'it was no test order'
    yekbar outbox restore --all --since 30m --reason 'wrong topic'

` + exitStatuses
}

// Run restores the messages.
func (c *outboxRestoreCommand) Run(p *program) error {
	return c.restore(p, operate.Choice{IDs: c.MessageID}, (*session).PlanOutboxRestore)
}

type outboxStatsCommand struct {
	databaseFlags
	jsonFlag
}

// Help returns what --help prints below the summary.
func (outboxStatsCommand) Help() string {
	return `The lines are:

    waiting       messages to send, also those of a blocked ordering key
    oldest        how long the oldest of them has been waiting
    blocked keys  ordering keys that wait for an earlier message
    retrying      messages that have failed, and wait for their next attempt
    scheduled     messages that were added to be sent later
    dead          messages that need a person's decision
    relays        relays that run

JSON: waiting, retrying, scheduled, dead, held_keys, oldest_seconds, relays; behind_dead, if messages wait behind a dead letter.

Examples:

    yekbar outbox stats
    yekbar outbox stats --json | jq .oldest_seconds

` + exitStatuses
}

// Run prints the numbers.
func (c *outboxStatsCommand) Run(p *program) error {
	return c.withSession(p, c.JSON, func(ctx context.Context, s *session) error { return s.out.Print(s.OutboxStats(ctx)) })
}
