package operate

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

// aliveFor is how long after its last sign of life a worker is assumed to run. A
// running worker gives a sign of life every minute.
const aliveFor = 3 * time.Minute

// selfPausedFor is how long a worker's report that its consumer has paused itself is
// believed. The worker repeats it every 30 seconds.
const selfPausedFor = 90 * time.Second

// SelfPaused reports whether a consumer has paused itself, because every message fails.
func SelfPaused(now time.Time, c yekbar.ConsumerStatus) bool {
	return now.Sub(c.SelfPausedAt) <= selfPausedFor
}

type statusJSON struct {
	Now       time.Time        `json:"now"`
	Consumers []consumerJSON   `json:"consumers"`
	Effects   *effectStatsJSON `json:"effects"`
	Outbox    *outboxStatsJSON `json:"outbox"`
}

type consumerJSON struct {
	Consumer     string           `json:"consumer"`
	Subscription string           `json:"subscription"`
	Parked       int64            `json:"parked"`
	Dead         int64            `json:"dead"`
	Reasons      map[string]int64 `json:"reasons"`
	OldestParked *time.Time       `json:"oldest_parked_at"`
	LastApplied  *time.Time       `json:"last_applied_at"`
	Watermark    *time.Time       `json:"watermark"`
	SeenAt       *time.Time       `json:"worker_seen_at"`
	Paused       *pausedJSON      `json:"paused"`
	SelfPaused   *selfPausedJSON  `json:"self_paused"`
}

type selfPausedJSON struct {
	Reason     string     `json:"reason"`
	ReportedAt *time.Time `json:"reported_at"`
}

type pausedJSON struct {
	By     string     `json:"by"`
	Reason string     `json:"reason"`
	At     *time.Time `json:"at"`
}

// Status prints the status of one consumer in detail, or of all consumers as a
// table. applied adds when each consumer last applied a message, for which it reads
// all claims.
func (o *Operator) Status(ctx context.Context, consumer string, applied bool) error {
	s, err := o.store()
	if err != nil {
		return err
	}
	var all []yekbar.ConsumerStatus
	if consumer != "" {
		one, err := o.Known(ctx, consumer)
		if err != nil {
			return err
		}
		all = append(all, one)
	} else if all, err = s.Consumers(ctx); err != nil {
		return err
	}
	var lastApplied map[string]time.Time // by consumer; nil: not asked
	if applied {
		lastApplied = map[string]time.Time{}
		for _, c := range all {
			if lastApplied[c.Name], err = s.LastApplied(ctx, c.Name); err != nil {
				return err
			}
		}
	}
	now, err := o.Now(ctx)
	if err != nil {
		return err
	}
	if consumer != "" && !o.JSON {
		return o.consumerFields(now, all[0], lastApplied)
	}
	outbox, err := o.usedOutbox(ctx)
	switch {
	case err != nil:
		return err
	case o.JSON:
		j := newStatusJSON(now, all, lastApplied)
		if outbox != nil {
			j.Outbox = newOutboxStatsJSON(*outbox)
		}
		return o.printJSON(j)
	case len(all) == 0:
		err = o.say("no consumer yet: a worker registers its consumer when it starts")
	default:
		err = errors.Join(o.consumersTable(now, all, lastApplied), o.effectsLine(now, newEffectStatsJSON(all)))
	}
	if err != nil || outbox == nil {
		return err
	}
	return o.outboxLine(*outbox)
}

func newStatusJSON(now time.Time, all []yekbar.ConsumerStatus, lastApplied map[string]time.Time) statusJSON {
	r := statusJSON{Now: now.UTC(), Consumers: []consumerJSON{}, Effects: newEffectStatsJSON(all)}
	for _, c := range all {
		j := consumerJSON{
			Consumer: c.Name, Subscription: c.Subscription, Parked: c.Parked, Dead: c.Dead, Reasons: c.Reasons,
			OldestParked: timeJSON(c.OldestParked), LastApplied: timeJSON(lastApplied[c.Name]), Watermark: timeJSON(c.Watermark), SeenAt: timeJSON(c.SeenAt),
		}
		if j.Reasons == nil {
			j.Reasons = map[string]int64{}
		}
		if c.Paused {
			j.Paused = &pausedJSON{c.PausedBy.Name, c.PausedBy.Reason, timeJSON(c.PausedAt)}
		}
		if SelfPaused(now, c) {
			j.SelfPaused = &selfPausedJSON{c.SelfPauseReason, timeJSON(c.SelfPausedAt)}
		}
		r.Consumers = append(r.Consumers, j)
	}
	return r
}

func (o *Operator) consumersTable(now time.Time, all []yekbar.ConsumerStatus, lastApplied map[string]time.Time) error {
	ago := func(t time.Time) string {
		if t.IsZero() {
			return "-"
		}
		return words.Age(now, t) + " ago"
	}
	t := table{right: map[int]bool{0: true, 1: true, 2: true, 3: true, 4: lastApplied != nil}}
	heads := []string{"PARKED", "OLDEST", "DEAD", "WORKER SEEN"}
	if lastApplied != nil {
		heads = append(heads, "APPLIED")
	}
	t.add(append(heads, "CONSUMER")...)
	for _, c := range all {
		name := words.Safe(c.Name)
		if c.Paused {
			name += "  PAUSED by " + words.Safe(c.PausedBy.Name)
		}
		if SelfPaused(now, c) {
			name += "  PAUSED ITSELF: " + words.Safe(c.SelfPauseReason)
		}
		cells := []string{fmt.Sprint(c.Parked), words.Age(now, c.OldestParked), fmt.Sprint(c.Dead), ago(c.SeenAt)}
		if at, asked := lastApplied[c.Name]; asked {
			cells = append(cells, ago(at))
		}
		t.add(append(cells, name)...)
	}
	return t.write(o.Out)
}

func (o *Operator) consumerFields(now time.Time, c yekbar.ConsumerStatus, lastApplied map[string]time.Time) error {
	f := &fields{}
	f.add("consumer", c.Name)
	if c.Paused {
		f.addf("paused", "%s ago by %s: %s", words.Age(now, c.PausedAt), c.PausedBy.Name, c.PausedBy.Reason)
	}
	if SelfPaused(now, c) {
		f.addf("paused itself", "%s (reported %s ago). It tries one message at a time until one succeeds", c.SelfPauseReason, words.Age(now, c.SelfPausedAt))
	}
	f.add("subscription", words.OrNone(c.Subscription))
	switch {
	case c.SeenAt.IsZero():
		f.add("workers", "none has run yet")
	case now.Sub(c.SeenAt) > aliveFor:
		f.addf("workers", "none seems to run: the last sign of life is %s old (%s)", words.Age(now, c.SeenAt), words.Time(c.SeenAt))
	default:
		f.addf("workers", "last sign of life %s ago", words.Age(now, c.SeenAt))
	}
	if at, asked := lastApplied[c.Name]; asked && at.IsZero() {
		f.add("last applied", "no message, by the claims that are kept")
	} else if asked {
		f.addf("last applied", "%s (%s ago)", words.Time(at), words.Age(now, at))
	}
	f.addf("parked", "%d", c.Parked)
	if !c.OldestParked.IsZero() {
		f.addf("oldest parked", "%s (%s ago)", words.Time(c.OldestParked), words.Age(now, c.OldestParked))
	}
	f.addf("dead", "%d", c.Dead)
	var reasons []string
	for _, r := range sortedKeys(c.Reasons) {
		reasons = append(reasons, fmt.Sprintf("%s %d", r, c.Reasons[r]))
	}
	if len(reasons) > 0 {
		f.add("reasons", strings.Join(reasons, ", "))
	}
	if c.Watermark.IsZero() {
		f.add("claims", "none was deleted yet")
	} else {
		f.addf("claims", "kept since %s (%s)", words.Time(c.Watermark), words.Age(now, c.Watermark))
	}
	if err := f.write(o.Out); err != nil {
		return err
	}
	switch {
	case SelfPaused(now, c) && c.Parked > 0:
		return o.say("\nwhy do the messages fail? %s", o.command("parked", "list", c.Name))
	case c.Dead > 0 && IsEffect(c):
		return o.say("\nwhich ones need a person? %s", o.command("effects", "list", c.Name))
	case c.Dead > 0:
		return o.say("\nwhy did they die? %s", o.command("dead", "causes", c.Name))
	}
	return nil
}
