package advice

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

func TestAdviceAboutEffects(t *testing.T) {
	follow(t, []row{
		{
			name: "one key for all calls",
			says: "two different calls have the same idempotency key",
			in:   logs,
			cause: func(s *site) {
				s.publishFromTwoShops("a")
				r := s.chargingOtherShops(func(m *yekbar.Message) *yekbar.Message { return &yekbar.Message{ID: m.ID, Source: m.Source} })
				r.charges.Key = func(m *yekbar.Message) string { return m.ID }
				s.deploy(r)
			},
			ways: ways{
				"a key for each": steps(changing(func(r *release) {
					r.charges.Key = func(m *yekbar.Message) string { return m.Source + " " + m.ID }
				}), replayDead),
				"remove it": steps(changing(func(r *release) { r.charges.Key = nil }), replayDead),
			},
		},
		{
			name: "the provider asks for a pause",
			says: "the destination asks all calls to wait",
			in:   lasting,
			cause: func(s *site) {
				deploying(s.callsFail(effect.RetryAllAfter(effect.NotDone(errDown), 10*time.Second)))(s)
			},
			ways: ways{"set Rate": func(s *site) {
				s.current.charges.Rate = 10
				restart(s)
				s.down.Store(false)
				s.pass(2 * time.Second) // the worker logs the last pause at its next poll
				s.see(logs, "all effects wait, which costs them no attempt")
			}},
		},
		{
			name:  "a decline has an unusual status",
			says:  "to the same call again and again",
			in:    lasting,
			cause: steps(deploying(declinedTips(nil)), planTip, waiting(6*time.Minute)),
			ways:  ways{"AsAnswer": steps(deploying(declinedTips(effect.Statuses{http.StatusConflict: effect.AsAnswer})), waiting(5*time.Minute))},
		},
		{
			name: "the ID is that of the message",
			says: "its ID is that of the handler's message, and another message has already used it",
			in:   logs,
			cause: func(s *site) {
				s.publishFromTwoShops("a")
				s.deploy(s.chargingOtherShops(func(m *yekbar.Message) *yekbar.Message { return &yekbar.Message{ID: m.ID} }))
			},
			ways: ways{"leave it empty": steps(leaveEffectIDEmpty, replayDead)},
		},
		{
			name: "the ID contains that of the message",
			says: "two messages with the same ID have planned an effect whose ID contains theirs",
			in:   lasting,
			cause: func(s *site) {
				s.publishFromTwoShops("a")
				s.deploy(s.chargingOtherShops(func(m *yekbar.Message) *yekbar.Message { return &yekbar.Message{ID: "charge-" + m.ID} }))
			},
			ways: ways{"leave it empty": leaveEffectIDEmpty},
		},
		{
			name:  "calls that were not made got no answer",
			says:  "Yekbar repeats no call that may have been made",
			in:    checks,
			cause: func(s *site) { deploying(s.callsFail(errDown))(s) },
			ways: ways{"repeat them": func(s *site) {
				repairOtherSystem(s)
				plan, err := s.operator().PlanAgain(s.Context(), s.listUnknown(), operate.AgainOptions{})
				apply(s, plan, err)
			}},
		},
		{
			name: "calls wait for long",
			says: "the oldest parked effect has waited for",
			in:   checks,
			cause: func(s *site) {
				deploying(s.callsFail(yekbar.RetryAfter(effect.NotDone(errDown), 62*time.Minute)))(s)
				s.pass(61 * time.Minute)
			},
			ways: ways{"remove the cause": repairOtherSystem},
		},
	})
}

func TestAdviceAboutALargeBacklogOfEffects(t *testing.T) {
	testrun.Large(t)
	onSite(t, "--exact", func(s *site) {
		s.deploy(release{})
		planner := s.pods[0]
		s.stopAll()
		for range operate.StatusSample + 1 {
			s.plan(planner, &yekbar.Message{})
		}
		s.see(checks, "that is too many to tell whether one has waited for more than an hour")

		s.told("yekbar doctor --exact")
		if found := doctor.Examine(s.Context(), doctor.Patient{Store: s.store, Exact: true}); found.Worst() != doctor.OK {
			s.Errorf("doctor still says %v", found)
		}
	})
}

// callsFail returns a release whose calls get an error until the provider is repaired.
func (s *site) callsFail(err error) release {
	s.down.Store(true)
	return release{call: func(charge effect.DoFunc) effect.DoFunc {
		return func(ctx context.Context, c *effect.Call) ([]byte, error) {
			if s.down.Load() {
				return nil, err
			}
			return charge(ctx, c)
		}
	}}
}

func repairOtherSystem(s *site) {
	s.down.Store(false)
	s.takeLogs()
}

func (s *site) listUnknown() operate.Choice {
	list := must.Get(s.told("yekbar effects list charge").Effects(s.Context(), operate.EffectFilter{Effect: "charge", Limit: 50}))
	listed := operate.Choice{Consumer: "charge"}
	for _, e := range list.Effects {
		listed.IDs = append(listed.IDs, e.MessageID)
	}
	return listed
}

// tip is a charge that belongs to no order.
func tip() *yekbar.Message { return &yekbar.Message{ID: "tip", Payload: []byte("5")} }

func planTip(s *site) { s.plan(s.pods[0], tip()) }

// declinedTips returns a release whose provider declines a tip with the status 409.
func declinedTips(statuses effect.Statuses) release {
	provider := effect.HTTP{URL: "http://127.0.0.1/tips", Statuses: statuses, Client: &http.Client{Transport: declining{}}}
	return release{charges: effect.Config{Repeat: time.Hour}, call: func(charge effect.DoFunc) effect.DoFunc {
		return func(ctx context.Context, c *effect.Call) ([]byte, error) {
			if c.ID == "tip" {
				return provider.Do(ctx, c)
			}
			return charge(ctx, c)
		}
	}}
}

// declining answers without a connection.
type declining struct{}

func (declining) RoundTrip(*http.Request) (*http.Response, error) {
	answer := httptest.NewRecorder()
	answer.WriteHeader(http.StatusConflict)
	return answer.Result(), nil
}

// chargingOtherShops returns a release that plans a charge for each message of another shop.
func (s *site) chargingOtherShops(charge func(*yekbar.Message) *yekbar.Message) release {
	return release{handler: forOtherShops(func(ctx context.Context, tx tx, m *yekbar.Message) error {
		return s.pods[0].charges.Plan(ctx, tx, charge(m))
	})}
}

func replayDead(s *site) {
	plan, err := s.operator().PlanReplay(s.Context(), operate.Choice{Consumer: "stock", All: true}, operate.ReplayOptions{})
	apply(s, plan, err)
}

func leaveEffectIDEmpty(s *site) {
	s.deploy(s.chargingOtherShops(func(*yekbar.Message) *yekbar.Message { return &yekbar.Message{} }))
	s.publishFromTwoShops("b")
}

// publishFromTwoShops publishes two messages that differ only in their source.
func (s *site) publishFromTwoShops(id string) {
	s.publish(&yekbar.Message{Source: "east", ID: id, Topic: "orders"}, &yekbar.Message{Source: "west", ID: id, Topic: "orders"})
}

// forOtherShops gives those messages a handler of their own.
func forOtherShops(other handler) func(handler) handler {
	return func(book handler) handler {
		return func(ctx context.Context, tx tx, m *yekbar.Message) error {
			if m.Source != "" {
				return other(ctx, tx, m)
			}
			return book(ctx, tx, m)
		}
	}
}
