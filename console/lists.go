package console

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// This file has the pages that show a list of a command: effects, outbox and audit.

func (v *visit) readEffects(f operate.EffectFilter) func() part[operate.EffectList] {
	f.Limit, f.Bounded, f.Names = pageRows, true, v.effectNames()
	return read(v, usual, func(ctx context.Context) (operate.EffectList, error) { return v.op.Effects(ctx, f) }, f)
}

func (v *visit) effects() error {
	f := operate.EffectFilter{Effect: v.query.Get("effect"), After: v.number("after")}
	f.State = operate.EffectState(v.oneOf(v.query, "state", "", "unknown", "failed", "begun", "answered", "waiting"))
	v.knownConsumer("effect")
	if v.wrong != nil {
		return v.wrong
	}
	if f.After > 0 && f.State == "" {
		return v.refuse(v.t("{0} is missing.", code("state")))
	}

	readAll, readList := v.readEffects(operate.EffectFilter{Effect: f.Effect}), v.readEffects(f)
	all, list := readAll(), readList()
	if list.Err != nil {
		return list.Err
	}
	p := struct {
		operate.EffectList
		Tabs    []tab
		Names   []string
		Command operate.Command
	}{EffectList: list.Value, Names: v.effectNames(), Command: operate.Run("effects list", f.Effect).Set("--state", string(f.State))}
	p.Tabs = []tab{{Text: v.s("Need a person"), Href: v.here("state", ""), Current: f.State == ""}}
	for _, s := range operate.EffectStates {
		p.Tabs = append(p.Tabs, tab{Text: v.s(looks[string(s)].word), Href: v.here("state", s), Current: f.State == s, Count: count{int64(all.Value.Counts[s]), all.Value.More[s]}})
	}
	return v.render("effects", v.s("Effects"), p)
}

func (v *visit) effectNames() (names []string) {
	for _, c := range v.summary.Consumers {
		if c.Effect {
			names = append(names, c.Name)
		}
	}
	return names
}

type outboxPage struct {
	operate.OutboxList
	Outbox  part[operate.OutboxStats]
	Relays  *operate.Series // nil: there are no figures
	Command operate.Command
}

func (v *visit) outbox() error {
	f := operate.OutboxFilter{Topic: v.query.Get("topic"), Key: v.query.Get("key"), After: v.number("after"), Limit: pageRows}
	f.State = v.oneOf(v.query, "state", "", "dead", "waiting", "sent")
	if v.wrong != nil {
		return v.wrong
	}

	awaitActivity := v.readActivity(time.Hour)
	summary := v.readOutbox()()

	// By default, the page shows the dead messages if there are any, because they need a person.
	if f.State == "" {
		f.State = "waiting"
		if summary.Value.Dead > 0 {
			f.State = "dead"
		}
	}

	list := read(v, usual, func(ctx context.Context) (operate.OutboxList, error) { return v.op.OutboxList(ctx, f) }, f)()
	if list.Err != nil {
		return list.Err
	}
	if len(list.Value.Messages) == 0 && v.trim("topic", "key") {
		return v.outbox()
	}

	isBack := slices.ContainsFunc(list.Value.Messages, func(m operate.Outgoing) bool { return v.wasMoved(m.ID) })
	if !isBack {
		v.agrees = []string{audit.OutboxRetry}
	}

	p := outboxPage{
		OutboxList: list.Value,
		Outbox:     summary,
		Command:    operate.Run("outbox list").Set("--state", f.State).Set("--topic", f.Topic).Set("--key", f.Key),
	}
	if a := awaitActivity().Value; a != nil && len(a.Outbox.Workers) > 0 {
		p.Relays = a.Outbox
	}
	return v.render("outbox", v.s("Outbox"), p)
}

// actions names the actions of the audit log.
var actions = map[string]string{
	audit.Replay:          tr("Replayed"),
	audit.Correct:         tr("Payload corrected"),
	audit.Stop:            tr("Replay stopped"),
	audit.Due:             tr("Made due"),
	audit.Discard:         tr("Discarded"),
	audit.Restore:         tr("Restored"),
	audit.Forget:          tr("Claim deleted"),
	audit.Pause:           tr("Paused"),
	audit.Resume:          tr("Resumed"),
	audit.Confirm:         tr("Subscription confirmed"),
	audit.PauseAll:        tr("Pause of everything"),
	audit.Loss:            tr("Messages lost"),
	audit.ConfirmLoss:     tr("Loss confirmed"),
	audit.ConfirmRemoval:  tr("Removal confirmed"),
	audit.Recover:         tr("Recovery"),
	audit.Alarm:           tr("Alarm of a restore"),
	audit.NothingRestored: tr("Nothing was restored"),
	audit.Outdated:        tr("Skipped as outdated"),
	audit.ResetVersion:    tr("Version reset"),
	audit.Reset:           tr("Tables emptied by a test"),
	audit.Done:            tr("Call resolved as made"),
	audit.Again:           tr("Call repeated"),
	audit.Restored:        tr("Calls assumed after a restore"),
	audit.Show:            tr("Values shown"),
	audit.Rewind:          tr("Broker rewound"),
	audit.Prune:           tr("Claims pruned"),
	audit.Import:          tr("Claims imported"),
	audit.Erase:           tr("Erased"),
	audit.Expire:          tr("Expired"),
	audit.OutboxRetry:     tr("Retried in the outbox"),
	audit.OutboxDiscard:   tr("Discarded from the outbox"),
	audit.OutboxRestore:   tr("Restored to the outbox"),
	audit.OutboxRoutes:    tr("Destinations noted"),
	audit.OutboxRefusal:   tr("Relay refused"),
	audit.OutboxMove:      tr("New destinations confirmed"),
}

func (v *visit) actionName(action string) string {
	if name, ok := actions[action]; ok {
		return v.s(name)
	}
	return action
}

func (v *visit) audit() error {
	f := operate.ListFilter{
		Consumer: v.query.Get("consumer"), MessageID: v.query.Get("id"), Batch: v.query.Get("batch"),
		After: v.number("after"), Limit: pageRows, NoDetail: true,
	}
	if v.wrong != nil {
		return v.wrong
	}
	log := read(v, usual, func(ctx context.Context) (operate.AuditLog, error) { return v.op.Audit(ctx, f) }, f)()
	if errors.Is(log.Err, operate.ErrNotFound) {
		v.knownConsumer("consumer") // only now, because the log has entries of former consumers
		return cmp.Or(v.wrong, log.Err)
	}
	if log.Err != nil {
		return log.Err
	}
	if len(log.Value.Entries) == 0 && v.trim("id") {
		return v.audit()
	}
	return v.render("audit", v.s("Audit log"), struct {
		operate.AuditLog
		Consumers []*operate.Counted
		Command   operate.Command
	}{log.Value, v.summary.Consumers, operate.Run("audit", f.Consumer).Set("--id", f.MessageID).Set("--batch", f.Batch)})
}
