package main

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

type statusCommand struct {
	databaseFlags
	jsonFlag
	Applied  bool   `help:"Also show when each consumer last applied a message. This reads all claims, which takes about a second for a million."`
	Exact    bool   `help:"Count all held messages and the whole outbox, which takes about a second for a million."`
	Consumer string `arg:"" optional:"" help:"Show this consumer in detail. Default: all consumers."`
}

// Help returns what --help prints below the summary.
func (statusCommand) Help() string {
	return `Begin here when something is wrong. The columns are:

    PARKED       messages that the database retries
    OLDEST       how long the oldest parked message has been waiting
    DEAD         messages that need a person's decision
    WORKER SEEN  the last sign of life; a running worker gives one a minute
    APPLIED      when a message was last applied, with --applied
    WORKERS      workers that run
    PER MIN      messages applied per minute, in the last one or two minutes
    LAG          age of the oldest message that waits in a worker

Workers write the last three every 15 seconds. "-" means that none tells the figure: workers with Config.NoMinutes don't. The running releases and the problems of UNHEALTHY workers follow the name.

The lag of an effect is the time since it was planned. An idle worker has lag 0. A paused one without messages can't see the broker's backlog, so its lag is unknown. So is the lag on a broker that doesn't tell the age of its messages, such as MQTT, except while messages that were parked before they ran are waiting.

With a consumer's name, its workers are listed. A stopped worker has ended cleanly. A silent one has written nothing for a minute: it was killed, ended with a stuck handler, or can't reach the database. Once another worker has started, 20 seconds are enough, or that its process on this machine is gone. A kill loses up to 15 seconds of counts. An httpkey handler without Run is idle after a minute without requests.

Without --exact, counts stop at 100000, and a + says that there are more. Reasons and OLDEST then come from the first 10000 parked and dead messages; a + marks them too.

A line says how many messages wait behind a dead letter of their ordering key, if any do. They go on when you replay or discard that dead letter.

PAUSED ITSELF means that every message fails. The consumer then tries one message at a time and counts no attempts, until one succeeds. NO PROGRESS means that messages wait, attempts fail, and none has succeeded for five minutes; for an effect, two. Both come with the last error of a parked message.

"scaled to zero" means that the last worker had Config.ScalesToZero, and that no parked message is overdue.

CLAIMS LOST means that the database looks restored to an earlier moment. yekbar recover ends it.

MISSING names messages that a broker has lost, with the partition and the offsets. It stays until you run yekbar consumers confirm --loss.

More lines show the effects (planned calls to other systems), and the outbox if it was ever used. Ages are measured with the database's clock.

JSON: now, consumers[]: consumer, subscription, parked, dead, reasons{}, oldest_parked_at, last_applied_at (with --applied), watermark, worker_seen_at, paused{by, reason, at} or null, self_paused{reason, reported_at, last_error} or null, stalled{since, last_error} with NO PROGRESS, scaled_to_zero if it is true, figures{running, per_minute, duplicates_per_minute, failed_per_minute, lag_seconds, workers[]{id, host, release, state, state_since, problems[], started_at, seen_at, per_minute, lag_seconds}, releases[]{name, at}} or null; effects{unknown, failed, parked, oldest_parked_at}, or null if there are none; outbox{waiting, retrying, scheduled, dead, held_keys, oldest_seconds, relays}, or null if it was never used; relays, like figures; no_figures, if they could not be read; losses[]{consumer, partition, log, from, to (the offset after the last), cause, more, found_at, text, mend}, if there are any; restore_alarm{consumer, found_at, text, mend} with CLAIMS LOST. A rate or a lag that is unknown is null. A consumer and the outbox also have behind_dead, unless it is 0. Beside a count that has stopped, more_parked, more_dead, more_behind_dead, more_waiting, more_retrying, more_scheduled or more_held_keys is true. If sampled is true, reasons{} and oldest_parked_at come from the first 10000.

Examples:

    yekbar status
    yekbar status inventory
    yekbar status --json | jq '.consumers[] | select(.dead > 0)'

` + exitStatuses
}

// Run prints the status.
func (c *statusCommand) Run(p *program) error {
	return c.withSession(p, c.JSON, func(ctx context.Context, s *session) error {
		// The text about one consumer has no outbox.
		return s.out.Print(s.Status(ctx, operate.StatusOptions{Consumer: c.Consumer, Applied: c.Applied, Exact: c.Exact, Outbox: c.Consumer == "" || c.JSON}))
	})
}
