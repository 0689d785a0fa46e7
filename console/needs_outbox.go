package console

import (
	"html/template"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/records/errorkind"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

func (v *visit) outboxNeeds(p overviewPage) []need {
	causes := v.outboxCauses(p)
	all := v.waitingOutboxNeeds(p, causes)

	if stats := p.Outbox.Value; stats.Dead > 0 {
		all = append(all, need{
			rank: rankDead, Class: "dead", Icon: "mail",
			Title:  v.t("{0} message of the outbox was not sent|{0} messages of the outbox were not sent", count{stats.Dead, stats.MoreDead}),
			Text:   v.t("The relay has given up. Repair the cause, then retry.") + v.outboxError(causes, outboxtable.Dead, ""),
			button: button{v.s("See the outbox"), href("outbox", "state", "dead")},
		})
	}
	return all
}

// waitingOutboxNeeds returns at most one need: the main reason why messages of the outbox wait.
func (v *visit) waitingOutboxNeeds(p overviewPage, causes []*operate.Cause) []need {
	stats := p.Outbox.Value
	oldest := time.Duration(stats.Oldest)
	toWaiting := button{v.s("See the outbox"), href("outbox", "state", "waiting")}

	// A service that is scaled to zero has no relay either. It gets some time to wake up.
	waking := stats.Stuck() && oldest < operate.WakeWithin && len(v.scaledToZero()) > 0
	if stats.Stuck() && !waking {
		return []need{{
			rank: rankStopped, Class: "dead", Icon: "mail",
			Title:  v.t("No relay sends the outbox"),
			Text:   v.t("{0} message waits. Start a relay.|{0} messages wait. Start a relay.", count{stats.Waiting, stats.MoreWaiting}),
			Since:  v.s("oldest {0}", v.duration(oldest)),
			button: toWaiting,
		}}
	}

	relays := row{Series: p.Relays}
	if w := relays.worker(operate.WorkerUnhealthy); w != nil {
		return []need{{
			rank: rankStopped, Class: "dead", Icon: "mail",
			Title:  v.t("A relay of the outbox is unhealthy"),
			Text:   v.problems(w),
			Since:  v.since(w.Since),
			button: toWaiting,
		}}
	}

	if unrouted := v.outboxError(causes, outboxtable.Waiting, errorkind.Unroutable); unrouted != "" {
		return []need{{
			rank: rankDead, Class: "wait", Icon: "mail",
			Title:  v.t("Messages of the outbox have no route"),
			Text:   unrouted,
			button: toWaiting,
		}}
	}

	stalls := p.recent != nil && p.recent.OutboxStalls(stats)
	if stalls || oldest >= behindAfter {
		return []need{{
			rank: rankNotice, Class: "wait", Icon: "mail",
			Title:  v.t("Messages of the outbox are late"),
			Text:   v.t("A relay runs, but they have waited for more than five minutes.") + v.outboxError(causes, outboxtable.Waiting, ""),
			button: toWaiting,
		}}
	}
	return nil
}

// outboxCauses reads why messages were not sent, if the figures show a failure.
func (v *visit) outboxCauses(p overviewPage) []*operate.Cause {
	stats := p.Outbox.Value
	relaysFailed := p.Relays != nil && slices.ContainsFunc(p.Relays.Points, func(p operate.Point) bool { return p.Failed > 0 })
	mayRetry := relaysFailed && stats.Waiting+stats.Retrying+stats.Scheduled > 0
	if stats.Dead == 0 && !mayRetry {
		return nil
	}

	return read(v, usual, v.op.OutboxCauses, "outbox causes")().Value
}

// outboxError returns a sentence to append about the most frequent cause in a state, or nothing. It
// takes only a cause of this kind; "": of any.
func (v *visit) outboxError(causes []*operate.Cause, state outboxtable.State, kind errorkind.Kind) template.HTML {
	for _, c := range causes {
		hasKind := kind == "" || errorkind.Stored(c.Newest).Kind == kind
		if c.HeldAs == string(state) && hasKind {
			return " " + v.t("Last error for the topic {0}: {1}", code(short(c.Topic)), v.fault(c.Newest))
		}
	}
	return ""
}
