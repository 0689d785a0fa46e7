package operate

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
	"github.com/yekbar-go/yekbar/outbox"
)

type outboxStatsJSON struct {
	Waiting   int64   `json:"waiting"`
	Scheduled int64   `json:"scheduled"`
	Dead      int64   `json:"dead"`
	HeldKeys  int64   `json:"held_keys"`
	Oldest    float64 `json:"oldest_seconds"`
	Relays    int     `json:"relays"`
}

func newOutboxStatsJSON(s outbox.Stats) *outboxStatsJSON {
	return &outboxStatsJSON{s.Waiting, s.Scheduled, s.Dead, s.HeldKeys, float64(s.Oldest.Milliseconds()) / 1000, s.Relays}
}

// OutboxStats prints how many messages the outbox has, and how many relays run.
func (o *Operator) OutboxStats(ctx context.Context) error {
	q, err := o.outboxQueue()
	if err != nil {
		return err
	}
	s, err := q.Stats(ctx)
	switch {
	case err != nil:
		return err
	case o.JSON:
		return o.printJSON(newOutboxStatsJSON(s))
	}
	f := &fields{}
	f.addf("waiting", "%d", s.Waiting)
	if s.Oldest > 0 {
		f.addf("oldest", "%s", words.Duration(s.Oldest))
	}
	f.addf("held keys", "%d", s.HeldKeys)
	f.addf("scheduled", "%d", s.Scheduled)
	f.addf("dead", "%d", s.Dead)
	f.addf("relays", "%d", s.Relays)
	if err := f.write(o.Out); err != nil {
		return err
	}
	return o.outboxNextSteps(s)
}

// usedOutbox returns the numbers of the outbox. It returns nil if the store has
// none, or if it was never used.
func (o *Operator) usedOutbox(ctx context.Context) (*outbox.Stats, error) {
	b, ok := yekbar.Find[outbox.Backend](o.Store)
	if !ok {
		return nil, nil
	}
	s, err := b.OutboxQueue().Stats(ctx)
	if err != nil || s == (outbox.Stats{}) {
		return nil, err
	}
	return &s, nil
}

// outboxLine prints the outbox's line of the status.
func (o *Operator) outboxLine(s outbox.Stats) error {
	waiting := fmt.Sprintf("%d waiting", s.Waiting)
	if s.Oldest >= time.Second {
		waiting += " (the oldest for " + words.Duration(s.Oldest) + ")"
	}
	err := o.say("\noutbox: %s, %d scheduled, %d dead, %s held; %s", waiting, s.Scheduled, s.Dead,
		words.Plural(s.HeldKeys, "key", "keys"), words.Plural(s.Relays, "relay", "relays"))
	if err != nil {
		return err
	}
	return o.outboxNextSteps(s)
}

func (o *Operator) outboxNextSteps(s outbox.Stats) error {
	if s.Waiting > 0 && s.Relays == 0 {
		if err := o.warn("no relay runs, so nothing is sent: run yekbar relay, or outbox.Relay in one of your programs"); err != nil {
			return err
		}
	}
	if s.Dead > 0 {
		return o.say("\nwhy did they die? %s", o.command("outbox", "list", "--state", "dead"))
	}
	return nil
}
