package effect_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// A planning is a message for a consumer, and the effect that its handler plans. Without a consumer,
// the effect is planned outside a handler.
type planning struct {
	consumer string
	in, call yekbar.Message
}

func (p planning) run(l lab, e *effect.Effect[tx]) ([]yekbar.Warning, error) {
	plan := func(ctx context.Context, tx tx) error {
		call := p.call
		return e.Plan(ctx, tx, &call)
	}
	if p.consumer == "" {
		return nil, l.store.InTx(l.Context(), plan)
	}

	handle := func(ctx context.Context, tx tx, _ *yekbar.Message) error { return plan(ctx, tx) }
	consumer := must.Get(yekbar.NewConsumer(p.consumer, l.store, handle, yekbar.Config{Logger: slog.New(slog.DiscardHandler)}))
	_, err := consumer.Process(l.Context(), &p.in)
	return consumer.Warnings(), err
}

// unperformed returns a new Effect, as another process has one.
func (l lab) unperformed(c effect.Config) *effect.Effect[tx] {
	return l.effect(effect.HTTP{}.Do, nil, c)
}

func (l lab) wantPlanned(want int) {
	l.Helper()
	got := 0
	for _, err := range l.store.Held(l.Context(), yekbar.HeldFilter{Consumer: name}) {
		must.Succeed(l, err)
		got++
	}
	if got != want {
		l.Errorf("%d effects are planned, want %d", got, want)
	}
}

var (
	eastTill = yekbar.Message{Source: "east", ID: "7"}
	westTill = yekbar.Message{Source: "west", ID: "7"}
)

// Each of the two plannings runs in a process of its own.
func TestTwoCallsNeverCountAsOne(t *testing.T) {
	type m = yekbar.Message
	const borrowed, sharedKey = "Leave the ID empty", "let effect.Config.Key return another key"
	bySubject := effect.Config{Key: func(m *m) string { return m.Subject }}
	byID := effect.Config{Key: func(m *m) string { return "shop-" + m.ID }}
	seven := m{ID: "7"}

	for title, c := range map[string]struct {
		first, second planning
		config        effect.Config
		refusal       string
		planned       int
	}{
		"two tills":                    {first: planning{"a", eastTill, seven}, second: planning{"a", westTill, seven}, refusal: borrowed, planned: 1},
		"a till without a source":      {first: planning{"a", eastTill, seven}, second: planning{"a", seven, seven}, refusal: borrowed, planned: 1},
		"a consumer for each till":     {first: planning{"a", m{ID: "7", Topic: "east"}, seven}, second: planning{"b", m{ID: "7", Topic: "west"}, seven}, refusal: borrowed, planned: 1},
		"an effect without an author":  {first: planning{call: seven}, second: planning{"a", westTill, seven}, refusal: "look at the destination first", planned: 1},
		"two tills with their sources": {first: planning{"a", eastTill, eastTill}, second: planning{"a", westTill, westTill}, planned: 2},
		"two tills with derived IDs":   {first: planning{"a", eastTill, m{}}, second: planning{"a", westTill, m{}}, planned: 2},
		"one call on purpose":          {first: planning{"a", eastTill, m{ID: "order-1"}}, second: planning{"a", westTill, m{ID: "order-1"}}, planned: 1},
		"m.ID in the ID by chance":     {first: planning{"a", m{ID: "3"}, m{ID: "welcome/7"}}, second: planning{"a", eastTill, m{ID: "welcome/7"}}, planned: 1},
		"one message, two consumers":   {first: planning{"a", eastTill, seven}, second: planning{"b", eastTill, seven}, planned: 1},
		"a request and its event":      {first: planning{call: seven}, second: planning{"a", seven, seven}, planned: 1},

		"one key, two payloads": {config: bySubject, refusal: sharedKey, planned: 1,
			first: planning{call: m{Subject: "ada", Payload: []byte("tea")}}, second: planning{call: m{Subject: "ada", Payload: []byte("milk")}}},
		"the key is m.ID": {config: bySubject, refusal: sharedKey, planned: 1,
			first: planning{"a", eastTill, m{Subject: "7"}}, second: planning{"a", westTill, m{Subject: "7"}}},
		"the key lacks the source": {config: byID, refusal: sharedKey, planned: 1,
			first: planning{"a", eastTill, eastTill}, second: planning{"a", westTill, westTill}},
		"two keys": {config: bySubject, planned: 2,
			first: planning{call: m{Subject: "ada"}}, second: planning{call: m{Subject: "bob"}}},
		"one key for the same call": {config: bySubject, planned: 2,
			first: planning{call: m{Subject: "ada", Payload: []byte("tea")}}, second: planning{call: m{Subject: "ada", Payload: []byte("tea")}}},
		"one effect with its key, twice": {config: byID, planned: 1,
			first: planning{call: seven}, second: planning{call: seven}},
	} {
		t.Run(title, func(t *testing.T) {
			l := newLab(t)
			must.Get(c.first.run(l, l.unperformed(c.config)))

			warnings, err := c.second.run(l, l.unperformed(c.config))
			if c.refusal == "" && (err != nil || len(warnings) > 0) {
				t.Errorf("got the error %v and the warnings %v", err, warnings)
			}
			if c.refusal != "" && (!yekbar.IsPermanent(err) || !strings.Contains(err.Error(), c.refusal)) {
				t.Errorf("got the error %v, want a permanent one with %q", err, c.refusal)
			}
			l.wantPlanned(c.planned)
		})
	}
}

func TestAForgottenMessagePlansItsOwnEffectAgain(t *testing.T) {
	l := newLab(t)
	p := planning{"a", eastTill, yekbar.Message{ID: "7"}}
	must.Get(p.run(l, l.unperformed(effect.Config{})))
	must.Succeed(t, l.store.Forget(t.Context(), "a", "east 7", person))

	if warnings, err := p.run(l, l.unperformed(effect.Config{})); err != nil || len(warnings) > 0 {
		t.Errorf("got the error %v and the warnings %v", err, warnings)
	}
	l.wantPlanned(1)
}

func TestWarnsIfTwoTillsPutTheirIDIntoOneEffect(t *testing.T) {
	l := newLab(t)
	e := l.unperformed(effect.Config{})
	call := yekbar.Message{ID: "charge-7"}

	for _, step := range []struct {
		in       yekbar.Message
		warnings int
	}{{yekbar.Message{ID: "3"}, 0}, {eastTill, 0}, {westTill, 1}} {
		if got := must.Get(planning{"a", step.in, call}.run(l, e)); len(got) != step.warnings {
			t.Errorf("message %s %s got the warnings %v, want %d", step.in.Source, step.in.ID, got, step.warnings)
		}
	}
}
