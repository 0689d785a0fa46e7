package sqlclaim_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

func apply[R any](p *operate.Plan[R], err error) R {
	return must.Get(must.Get(p, err).Apply(context.Background(), ada))
}

func (s *site) wantPart(got any, part string) {
	s.Helper()
	if text := fmt.Sprint(got); !strings.Contains(text, part) {
		s.fail("%q is missing in %s", part, text)
	}
}

func TestAPauseRefusesClaims(t *testing.T) {
	prove(t, func(s *site) {
		const ofNewConsumer = "'billing', 'a', 'x'"
		s.wantClaim(order, fresh)
		apply(s.PlanPause(s.ctx, name, true))
		s.wantClaim(order, paused)
		apply(s.PlanPause(s.ctx, name, false))
		s.wantClaim(order, duplicate)

		apply(s.PlanPauseAll(s.ctx, true))
		s.wantClaim(order, paused)
		apply(s.PlanPause(s.ctx, name, false))
		s.wantClaim(order, duplicate)
		s.wantClaim(ofNewConsumer, paused)
		apply(s.PlanPauseAll(s.ctx, false))
		s.wantClaim(ofNewConsumer, fresh)

		must.Succeed(s, recovery.Recover.Write(s.ctx, whole.Backend(s.store), recovery.State{Stage: recovery.Begun}, ada))
		s.wantClaim(order, paused)
		s.wantPart(apply(recovering.PlanBegin(s.ctx, s.Operator, recovering.Options{})).ToDo, "inventory is not rewound, because it claims from SQL")
		s.wantClaim(order, duplicate)
	},
		twin{"WHEN c.paused THEN", "WHEN false THEN"},
		twin{", 'pause-all']", "]"},
		twin{"['recover', ", "["})
}

func TestMessagesThatGoHoldsStayWithGo(t *testing.T) {
	prove(t, func(s *site) {
		for state, reason := range map[yekbar.State]string{yekbar.StateParked: yekbar.ReasonDelayed, yekbar.StateDead: yekbar.ReasonPermanent} {
			id := string(state)
			must.Get(whole.Backend(s.store).Hold(s.ctx, &yekbar.HeldMessage{Consumer: name, MessageID: id, State: state, Reason: reason}, storage.AnyVersion))
			s.wantClaim("'inventory', '"+id+"', 'x'", duplicate)
			s.want("the state", must.Get(s.store.Claim(s.ctx, name, id)).State, state)
		}
	}, twin{"message_id) DO NOTHING", "message_id) DO UPDATE SET state = 'applied'"})
}

func TestOtherSettingsAreRefused(t *testing.T) {
	prove(t, func(s *site) {
		for name, c := range map[string]struct {
			settings.Settings
			without, with string // a scope
		}{
			"none":     {settings.Settings{Config: settings.Config{Scope: settings.NoScope}}, fresh, unfit},
			"topic":    {settings.Settings{Config: settings.Config{Scope: settings.TopicScope}}, unfit, fresh},
			"own":      {settings.Settings{Config: settings.Config{Scope: settings.OwnScope}}, unfit, fresh},
			"entity":   {settings.Settings{Config: settings.Config{Scope: settings.NoScope, Entity: true}}, unfit, unfit},
			"imported": {settings.Settings{Import: settings.Import{WithoutSource: true}}, fresh, unfit},
			"scoped":   {settings.Settings{}, unfit, fresh},
		} {
			must.Succeed(s, whole.Backend(s.store).ChangeSettings(s.ctx, name, func(to *settings.Settings, _ time.Time) { *to = c.Settings }))
			s.wantClaim("'"+name+"', 'a', 'x', scope => 'orders'", c.with)
			s.wantClaim("'"+name+"', 'a', 'x'", c.without)
		}
		stored, _, err := settings.Read(s.ctx, whole.Backend(s.store))
		must.Succeed(s, err, whole.Backend(s.store).Register(s.ctx, storage.Registration{Consumer: "charge", Subscription: recovery.Effects}))
		s.want("the note of the import", stored["imported"].Import.WithoutSource, true)
		s.wantClaim("'charge', 'a', 'x'", unfit)

		s.wantClaim(order, fresh)
		s.wantClaim(order+", scope => 'orders'", unfit)
		ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
		defer cancel()
		s.wantPart(newWorker(newBroker(), s.consumer(name, yekbar.Config{Scope: yekbar.ScopeTopic})).Run(ctx), "from SQL have no scope")
		s.wantPart(newWorker(newBroker(), s.consumer("scoped", yekbar.Config{})).Run(ctx), "from SQL have a scope")
		apply(s.PlanConfirmIdentity(s.ctx, name, nil))
		s.wantClaim(order+", scope => 'orders'", fresh)
	}, twin{"WHEN scope IS NULL THEN 'its", "WHEN false THEN 'its"})
}

// findings returns the text of doctor's findings about Yekbar's own objects.
func (s *site) findings(level doctor.Level) string {
	var texts []string
	for _, f := range doctor.Examine(s.ctx, doctor.Patient{Store: s.store}) {
		if f.Level == level && strings.Contains("schema tables functions consumers workers settings", f.Check) {
			texts = append(texts, f.Text)
		}
	}
	return strings.Join(texts, "\n")
}

func TestPruneAndDoctorNeedNoWorker(t *testing.T) {
	prove(t, func(s *site) {
		s.wantClaim(order, fresh)
		s.wantPart(s.findings(doctor.OK), "only yekbar prune deletes them")
		for range 3 {
			s.exec(`UPDATE @.processed_messages SET processed_at = processed_at - interval '10 min'`)
			apply(s.PlanPrune(s.ctx, name, operate.PruneOptions{Retention: time.Minute, Batch: 10}))
			s.exec(`UPDATE @.consumers SET first_seen = first_seen - interval '10 min',
				watermark_called_at = watermark_called_at - interval '10 min', published_at = published_at - interval '10 min'`)
		}
		s.want("claims", s.ask(s.pool, "count(*) FROM @.processed_messages"), "0")
		s.want("alarms", s.findings(doctor.Warning)+s.findings(doctor.Problem), "")

		s.exec("DROP FUNCTION @.claim(text, text, bytea, text, text)")
		s.want("the warning", s.findings(doctor.Warning), "functions for callers from SQL are missing: claim")
	})
}

func TestVersion8KeepsTheClaims(t *testing.T) {
	prove(t, func(s *site) {
		s.wantClaim(order, fresh)
		must.Succeed(s, whole.SQLOf(s.store).MigrateTo(s.ctx, 8))
		s.want("functions", s.ask(s.pool, "count(*) FROM pg_proc WHERE proname LIKE 'claim%'"), "0")
		must.Succeed(s, s.store.Migrate(s.ctx))
		s.want("alarms", s.findings(doctor.Warning)+s.findings(doctor.Problem), "")
		s.want("Go", s.process(s.consumer(name, yekbar.Config{}), yekbar.Message{ID: "a", Payload: []byte("x")}), duplicate)
	})
}
