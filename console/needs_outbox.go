package console

import (
	"html/template"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/outbox"
)

func (v *visit) outboxNeeds(p overviewPage) (all []need) {
	o := p.Outbox.Value
	causes := v.outboxCauses(p)
	waking := o.Stuck() && time.Duration(o.Oldest) < operate.WakeWithin && len(v.scaledToZero()) > 0
	if o.Stuck() && !waking {
		all = append(all, need{rankStopped, "dead", "mail", v.t("No relay sends the outbox"),
			v.t("{0} message waits. Start a relay.|{0} messages wait. Start a relay.", count{o.Waiting, o.MoreWaiting}),
			v.s("oldest {0}", v.duration(time.Duration(o.Oldest))), v.s("See the outbox"), href("outbox", "state", "waiting")})
	} else if w := (row{Series: p.Relays}).worker(operate.WorkerUnhealthy); w != nil {
		all = append(all, need{rankStopped, "dead", "mail", v.t("A relay of the outbox is unhealthy"), problems(w), v.since(w.Since), v.s("See the outbox"), href("outbox", "state", "waiting")})
	} else if unrouted := v.outboxError(causes, outbox.Waiting, broker.ErrUnroutable.Error()); unrouted != "" {
		all = append(all, need{rankDead, "wait", "mail", v.t("Messages of the outbox have no route"), unrouted, "", v.s("See the outbox"), href("outbox", "state", "waiting")})
	} else if (p.recent != nil && p.recent.OutboxStalls(o)) || time.Duration(o.Oldest) >= behindAfter {
		all = append(all, need{rankNotice, "wait", "mail", v.t("Messages of the outbox are late"),
			v.t("A relay runs, but they have waited for more than five minutes.") + v.outboxError(causes, outbox.Waiting, ""),
			"", v.s("See the outbox"), href("outbox", "state", "waiting")})
	}
	if o.Dead > 0 {
		all = append(all, need{rankDead, "dead", "mail", v.t("{0} message of the outbox was not sent|{0} messages of the outbox were not sent", count{o.Dead, o.MoreDead}),
			v.t("The relay has given up. Repair the cause, then retry.") + v.outboxError(causes, outbox.Dead, ""),
			"", v.s("See the outbox"), href("outbox", "state", "dead")})
	}
	return all
}

// outboxCauses reads why messages were not sent, if the figures show a failure.
func (v *visit) outboxCauses(p overviewPage) []*operate.Cause {
	failed := p.Relays != nil && slices.ContainsFunc(p.Relays.Points, func(p operate.Point) bool { return p.Failed > 0 })
	if o := p.Outbox.Value; o.Dead == 0 && (!failed || o.Waiting+o.Scheduled == 0) {
		return nil
	}
	return read(v, usual, v.op.OutboxCauses, "outbox causes")().Value
}

// outboxError returns a sentence to append about the most frequent cause that fits, or nothing.
func (v *visit) outboxError(causes []*operate.Cause, state outbox.State, containing string) template.HTML {
	for _, c := range causes {
		if c.HeldAs == string(state) && strings.Contains(c.Error, containing) {
			return " " + v.t("Last error for the topic {0}: {1}", code(short(c.Topic)), v.fault(c.Newest))
		}
	}
	return ""
}
