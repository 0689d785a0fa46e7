package advice

import (
	"errors"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/worker"
)

// missed is the time after which doctor misses the workers of a consumer.
const missed = 4 * time.Minute

func TestAdviceAfterAnotherBranch(t *testing.T) {
	const wasRemoved = "If it was removed on purpose"
	andBack := func(branch func(*site)) func(*site) {
		return steps(deploying(release{}), branch, deploying(release{}), waiting(missed))
	}
	addMailer := func(s *site) {
		s.deploy(s.withMailer("mails"))
		s.wantNone("the log", s.takeLogs())
	}
	leaveATip := func(s *site) {
		s.deploy(release{effect: "pay"})
		branch := s.pods[0]
		s.stopAll()
		s.plan(branch, tip())
	}

	follow(t, []row{
		{
			name:  "it had another consumer",
			says:  wasRemoved,
			in:    checks,
			cause: andBack(addMailer),
			ways: ways{
				"go there again":                               addMailer,
				"confirm it":                                   confirmRemoval("mail"),
				"confirm it, and delete its claims":            steps(confirmRemoval("mail"), pruning("mail", 0), pruning("mail", 0)),
				"confirm it, and delete its claims for a time": steps(confirmRemoval("mail"), pruning("mail", time.Minute)),
				"confirm it, which pruning doesn't revive after it ran again": func(s *site) {
					steps(confirmRemoval("mail"), andBack(addMailer), pruning("mail", 0))(s)
					s.see(checks, wasRemoved)
					confirmRemoval("mail")(s)
				},
				"confirm it, which lasts until it runs again": func(s *site) {
					steps(confirmRemoval("mail"), andBack(addMailer))(s)
					s.see(checks, wasRemoved)
					confirmRemoval("mail")(s)
				},
			},
		},
		{
			name: "it had another effect",
			says: wasRemoved,
			in:   checks,
			cause: andBack(func(s *site) {
				s.deploy(release{more: func(p *pod) { p.app.Effect("refund", s.charge, nil, effect.Config{}, worker.Config{}) }})
			}),
			ways: ways{"confirm it": confirmRemoval("refund")},
		},
		{
			name:  "it had an HTTP handler",
			says:  wasRemoved,
			in:    checks,
			cause: andBack(steps(deploying(withAPI("checkout", httpkey.Config{Caller: httpkey.Anyone})), postOrder)),
			ways:  ways{"confirm it": confirmRemoval("checkout")},
		},
		{
			name:  "its effect had another name, and has left a call",
			says:  "pay: no worker runs, and 1 message waits",
			in:    checks,
			cause: andBack(leaveATip),
			ways: ways{
				"start a worker": steps(func(s *site) { s.start(release{effect: "pay"}) }, wantTips(1)),
				"FormerNames":    steps(deploying(release{caller: formerly("pay")}), wantTips(1)),
				"give the call up": func(s *site) {
					if _, err := s.operator().PlanConfirmRemoval(s.Context(), "pay"); !errors.Is(err, operate.ErrRefused) {
						s.Errorf("the removal of an effect with a waiting call returned %v", err)
					}
					plan, err := s.told("yekbar effects resolve pay ID --drop --reason TEXT").PlanDrop(s.Context(), operate.Choice{Consumer: "pay", IDs: []string{"tip"}})
					apply(s, plan, err)

					s.see(checks, wasRemoved)
					steps(confirmRemoval("pay"), wantTips(0))(s)
				},
			},
		},
		{
			name: "its consumer had another name, and was killed before its first message",
			says: "A killed worker counts as running for about a minute",
			in:   refusal,
			cause: func(s *site) {
				s.kills = true
				s.deploy(release{consumer: "inventory"})
				s.deploy(release{})
			},
			ways: ways{"FormerNames": deploying(release{worker: formerly("inventory")}), "wait": func(s *site) {
				steps(waiting(time.Minute), restart, waiting(missed))(s)
				s.see(checks, wasRemoved)
				confirmRemoval("inventory")(s)
			}},
		},
		{
			name: "its consumer has left a message",
			says: wasRemoved,
			in:   checks,
			cause: func(s *site) {
				failing := mailer("mails")
				failing.handler = first(failFor(time.Hour))
				s.order(1)
				s.deploy(failing)
				s.ranElsewhere("mail")
				s.deploy(release{})
				s.pass(missed)
			},
			ways: ways{"give it up": func(s *site) {
				if _, err := s.operator().PlanConfirmRemoval(s.Context(), "mail"); !errors.Is(err, operate.ErrRefused) {
					s.Errorf("the removal of a consumer with a parked message returned %v", err)
				}
				plan, err := s.operator().PlanErase(s.Context(), operate.EraseOptions{Query: erasure.Query{ID: "1"}, Consumer: "mail", Force: true})
				apply(s, plan, err)
				confirmRemoval("mail")(s)
			}},
		},
	})
}

func confirmRemoval(name string) func(*site) {
	return func(s *site) {
		plan, err := s.told("yekbar consumers confirm "+name+" --removed --reason TEXT").PlanConfirmRemoval(s.Context(), name)
		apply(s, plan, err)
	}
}

// pruning deletes a consumer's claims by hand, and waits until doctor would miss its workers.
func pruning(name string, runs time.Duration) func(*site) {
	return func(s *site) {
		plan, err := s.operator().PlanPrune(s.Context(), name, operate.PruneOptions{Retention: 24 * time.Hour, For: runs, Batch: 100})
		apply(s, plan, err)
		s.pass(missed)
	}
}

func wantTips(want int) func(*site) {
	return func(s *site) {
		s.pass(soon)
		if got := s.charged("tip"); got != want {
			s.Errorf("the tip was charged %d times, want %d", got, want)
		}
	}
}

// Neither a SingleProcess nor a relay with a name may take its last run for a second process.
func TestNoFalseAlarmAfterManyRestarts(t *testing.T) {
	for name, kills := range map[string]bool{"stops": false, "kills": true} {
		onSite(t, name, func(s *site) {
			s.kills = kills
			sendKeys(s)
			shop := relayTo(s.invoices, outbox.RelayConfig{Name: "relay"})
			shop.worker = byKey

			for n := range 20 {
				s.stopAll()
				s.start(shop)
				s.order(1)
				s.pass(time.Duration(n) * time.Second)
				s.wantQuiet()
			}
			s.wantAllWell()
		})
	}
}
