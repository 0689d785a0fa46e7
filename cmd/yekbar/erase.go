package main

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
)

type eraseCommand struct {
	changeFlags
	Key       string `placeholder:"KEY" help:"Erase the messages with this ordering key, instead of one message."`
	Consumer  string `placeholder:"NAME" help:"Erase only what this consumer has. Default: all consumers, the outbox and the SQL queues."`
	Force     bool   `help:"Discard and erase messages that are not yet applied or sent. Default: refuse, and erase nothing."`
	DryRun    bool   `help:"Print what would be erased, and change nothing."`
	Yes       bool   `help:"Don't ask on a terminal."`
	MessageID string `arg:"" optional:"" help:"The message's ID, or any name that a command prints for it."`
}

// Help returns what --help prints below the summary.
func (eraseCommand) Help() string {
	return `Removes payloads, headers, ordering keys, errors and results from all of Yekbar's tables, with their copies in the audit log. You can't undo it. The search reads whole tables, without locks.

It also erases copies under the message's other names: with another scope, or with the sender's ID. It lists those as left that may belong to another message. An applied or failing message with Config.ID keeps no sender's ID: its copies are searched by their content, and only listed. A message that was replayed under a name with sha256:raw: keeps its errors under that name.

An ID that fits different messages is refused. Then write 'SOURCE ID', 'SCOPE|ID', or '|ID' for a claim without a scope. In the outbox and the queues, the topic stands for the scope.

The claim stays, so a late copy is still a duplicate. yekbar claims forget refuses to delete it. A repeat whose result was erased gets an error that says so, over HTTP the status 410. A worker acknowledges such a repeat, and sends no reply.

Message IDs stay too, with their CloudEvents source and scope, and so does each --by and --reason: keep personal data out of them. Hashes of payloads and of the outbox's keys stay, and the name of a slow tenant does for 48 hours. An entity's name and version stay until yekbar versions reset moves them to the audit log, where they are erased with their message. The broker's copies, logs, backups, and the database's free pages and own log are out of reach. Erase again after you restore a backup.

With Links, a hash leads from an ordering key or a subject to each of its messages. It is erased with the message, and --key erases all hashes of that key. So run yekbar find first if you need their IDs.

Applied messages keep no ordering key. So --key can't find their results, or the errors that a replay left in the audit log. It reports what it could not search. Messages and effects that a handler has added have IDs of their own: see yekbar find.

Erasing doesn't stop a call or a publication that has begun, or a message that a worker has fetched from an SQL queue. A relay still sends a message that it read in the last 2 seconds, or while its database doesn't answer. A new delivery with another payload, or without a usable ID, becomes a new dead message.

Upgrade all processes first. Releases without this command neither run nor restore an erased message. But their relays send the rows in their memory, and their claims forget deletes the claim. They answer a repeat with the text "yekbar: this result was erased", or over HTTP with the status 500.

JSON: action, consumer, message_id, by, reason, warnings[], dry_run, messages[]{place, consumer, message_id, discarded}, left[] with the same fields; with --key key_links, and not_searched{results, attempts, audit_log}, each at most 10000. If a key has more than 20000 messages, unlisted counts those that messages[] leaves out.

Examples:

    yekbar erase 0198c5f2-7a1e --reason 'ticket 4711'
    yekbar erase --key customer-17850 --force --dry-run --reason 'ticket 4711'

` + exitStatuses
}

// Run erases the messages.
func (c *eraseCommand) Run(p *program) error {
	return carryOut(p, &c.changeFlags, p.decision(c.DryRun, c.Yes), func(ctx context.Context, s *session) (*operate.Plan[operate.Erased], error) {
		return s.PlanErase(ctx, operate.EraseOptions{Query: erasure.Query{ID: c.MessageID, Key: c.Key}, Consumer: c.Consumer, Force: c.Force})
	})
}

type expireCommand struct {
	changeFlags
	Copies   time.Duration `placeholder:"TIME" help:"Remove payloads and errors from entries of the audit log that are older than this, such as 90d. Default: keep them."`
	Dead     time.Duration `placeholder:"TIME" help:"Erase messages that have been dead for longer than this. Default: keep them."`
	Consumer string        `placeholder:"NAME" help:"Only this consumer. Default: all consumers, and the outbox."`
	DryRun   bool          `help:"Print how many would be removed, and change nothing."`
	Yes      bool          `help:"Don't ask on a terminal."`
}

// Help returns what --help prints below the summary.
func (expireCommand) Help() string {
	return `Workers do the same every hour if Config.ExpireCopies or Config.ExpireDead is set. For the outbox, relays have RelayConfig.ExpireCopies. You can't undo it.

The audit log still says who did what, but a discarded message without its copy can't be restored, although the console still offers that. An expired dead message is never applied. Its claim stays, so a late copy is still a duplicate.

Dead messages never expire if they may have taken effect or are in the outbox, nor while other messages wait behind them. yekbar dead restore sets a message's age back to zero.

In times, m means minutes; a month is 30d.

JSON: action, consumer, by, reason, dry_run, copies, dead.

Examples:

    yekbar expire --copies 90d --by cron --reason nightly
    yekbar expire --dead 180d --consumer inventory --dry-run --reason 'too old'

` + exitStatuses
}

// Run removes old copies and dead messages.
func (c *expireCommand) Run(p *program) error {
	return carryOut(p, &c.changeFlags, p.decision(c.DryRun, c.Yes), func(ctx context.Context, s *session) (*operate.Plan[operate.Expired], error) {
		return s.PlanExpire(ctx, erasure.Expiry{Consumer: c.Consumer, Copies: c.Copies, Dead: c.Dead})
	})
}
