package main

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

type auditCommand struct {
	databaseFlags
	jsonFlag
	pageFlags
	ID       string `name:"id" placeholder:"ID" help:"Only the entries about this message. Name the consumer too if the log is long."`
	Batch    string `placeholder:"ID" help:"Only the entries of this batch; see yekbar dead progress."`
	Consumer string `arg:"" optional:"" help:"Only this consumer. Default: all, and the outbox."`
}

// Help returns what --help prints below the summary.
func (auditCommand) Help() string {
	return `Lists who changed something by hand, when and why, newest first. A corrected payload makes two entries: the detail of correct is the new payload, and the detail of the replay that follows is the old one. The detail of a discard is the message. --json prints details. yekbar dead restore takes discarded messages back. An action that erases a message's errors keeps them in its entry; --id prints the last one. The action show means that a person has looked at a message's values in the console.

JSON: entries[]: id, at, by, reason, action (replay, correct, stop, show, due, discard, restore, forget, done, again, restored, pause, resume, confirm, loss, confirm-loss, confirm-removal, alarm, nothing-restored, rewind, prune, import, outdated, reset, reset-tables, erase, expire, outbox-retry, outbox-discard, outbox-restore, outbox-routes, outbox-refusal, outbox-move), consumer, message_id, detail{text or base64}; if they are set also batch, held_as, held_at, errors[] and error_stamps[]; next_after if there are more entries.

Examples:

    yekbar audit
    yekbar audit inventory --limit 10
    yekbar audit inventory --id 0198c5f2-7a1e
    yekbar audit --json | jq -r '.entries[] | [.at, .by, .action] | @tsv'

` + exitStatuses
}

// Run prints the audit log.
func (c *auditCommand) Run(p *program) error {
	return c.withSession(p, c.JSON, func(ctx context.Context, s *session) error {
		return s.out.Print(s.Audit(ctx, operate.ListFilter{Consumer: c.Consumer, MessageID: c.ID, Batch: c.Batch, After: c.After, Limit: c.Limit}))
	})
}
