package advice

import (
	"context"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/worker"
)

func formerly(name string) worker.Config { return worker.Config{FormerNames: []string{name}} }

// mailer is another service. It reads the orders too, but books none.
func mailer(subscription string) release {
	return release{consumer: "mail", subscription: subscription, handler: func(handler) handler { return doNothing }}
}

// withMailer is the shop with that consumer in its own process.
func (s *site) withMailer(subscription string) release {
	return release{more: func(p *pod) {
		p.app.Consume("mail", s.source(subscription), doNothing, yekbar.Config{}, worker.Config{})
	}}
}

// withoutHistory hides the positions and the acknowledged messages, which RabbitMQ and SQS lack.
func withoutHistory(source broker.Source) broker.Source {
	return unwrappingSource{source, struct{ broker.Distinct }{source.(broker.Distinct)}}
}

// month is longer than the default of Retention.
const month = 31 * 24 * time.Hour

const looksRenamed = `the consumer is new, and seems to replace "stock"`

// startMailer gives the other program a subscription of its own.
func startMailer(s *site) {
	s.ranElsewhere("stock")
	s.start(mailer("mails"))
	s.pass(moment)
}

// doOtherWork confirms that the consumer of the mailer is new.
func doOtherWork(s *site) {
	plan, err := s.told("yekbar consumers confirm mail --identity --reason TEXT").PlanConfirmIdentity(s.Context(), "mail", nil)
	apply(s, plan, err)
}

func TestAdviceAboutRenames(t *testing.T) {
	renamed := release{consumer: "inventory", worker: formerly("stock")}
	nameFormer := func(s *site) {
		s.told(`FormerNames: []string{"stock"}`)
		s.deploy(renamed)
		s.sendCopies()
	}

	follow(t, []row{
		{
			name:  "a new name beside the old one",
			says:  `consumer "stock" already reads the subscription`,
			in:    refusal,
			cause: both(release{}, release{consumer: "inventory"}),
			ways:  ways{"FormerNames": nameFormer, "go back": stopSecond},
		},
		{
			name: "a new name, on a broker that keeps no acknowledged messages",
			says: looksRenamed,
			in:   refusal,
			cause: steps(
				deploying(release{source: withoutHistory}), (*site).stopAll, waiting(soon), (*site).sendCopies,
				deploying(release{consumer: "inventory", source: withoutHistory}), restart,
			),
			ways: ways{"FormerNames": nameFormer, "go back": deploying(release{})},
		},
		{
			name: "a new name after a month without a worker, while copies wait in the queue",
			says: looksRenamed,
			in:   refusal,
			cause: steps(
				deploying(release{source: withoutHistory}), (*site).stopAll, (*site).sendCopies, waiting(month),
				deploying(release{consumer: "inventory", source: withoutHistory}),
			),
			ways: ways{"go back": deploying(release{})},
		},
		{
			name:  "a new name after the old one",
			says:  looksRenamed,
			in:    refusal,
			cause: steps(deploying(release{}), (*site).stopAll, waiting(soon), deploying(release{consumer: "inventory"})),
			ways:  ways{"FormerNames": nameFormer, "go back": deploying(release{})},
		},
		{
			name: "a new name in another program, with TakesOver left in the code",
			says: looksRenamed,
			in:   refusal,
			cause: func(s *site) {
				steps(deploying(takingOver), (*site).stopAll, waiting(soon), (*site).sendCopies)(s)
				s.ranElsewhere("stock")
				s.deploy(release{consumer: "inventory", worker: takingOver.worker})
			},
			ways: ways{"FormerNames": nameFormer},
		},
		{
			name: "a new name after a program without a name",
			says: looksRenamed,
			in:   refusal,
			cause: func(s *site) {
				steps(deploying(release{}), (*site).stopAll, waiting(soon))(s)
				s.changeSettings("stock", func(stored *settings.Settings) { stored.Program = "" })
				s.deploy(release{consumer: "inventory", subscription: "inventory"})
			},
			ways: ways{"go back": deploying(release{})},
		},
		{
			name:  "the old name after a rename",
			says:  `To take the rename back, start them with worker.Config{FormerNames: []string{"inventory"}}`,
			in:    refusal,
			cause: steps(deploying(release{}), deploying(renamed), waiting(soon), deploying(release{})),
			ways: ways{
				"stop it":      deploying(renamed),
				"take it back": steps(deploying(release{worker: formerly("inventory")}), (*site).sendCopies),
			},
		},
		{
			name:  "the old name of an effect after a rename",
			says:  `consumer "charge" was renamed to "pay"`,
			in:    refusal,
			cause: steps(deploying(release{}), deploying(release{effect: "pay", caller: formerly("charge")}), waiting(soon), deploying(release{})),
			ways:  ways{"take it back": deploying(release{caller: formerly("pay")})},
		},
		{
			name:  "a new name with a new subscription",
			says:  looksRenamed,
			in:    refusal,
			cause: steps(deploying(release{}), deploying(release{consumer: "inventory", subscription: "inventory"}), restart),
			ways: ways{
				"FormerNames": deploying(release{consumer: "inventory", subscription: "inventory", worker: formerly("stock")}),
				"go back":     deploying(release{}),
			},
		},
		{
			name:  "the same in a rolling deploy",
			says:  looksRenamed,
			in:    refusal,
			cause: both(release{}, release{consumer: "inventory", subscription: "inventory"}),
			ways:  ways{"go back": stopSecond},
		},
		{
			name:  "a new consumer in another process of the same program",
			says:  looksRenamed,
			in:    refusal,
			cause: both(release{}, mailer("mails")),
			ways:  ways{"confirm it": steps(doOtherWork, replaceSecond(mailer("mails")))},
		},
		{
			name: "ordered effects in a rolling rename",
			says: "effects with an ordering key were planned during a rolling rename",
			in:   logs,
			cause: func(s *site) {
				both(release{}, release{effect: "pay", caller: formerly("charge")})(s)
				s.plan(s.pods[1], &yekbar.Message{ID: "tip", OrderingKey: "ada"})
				s.pass(moment)
			},
			ways: ways{"stop the old release": func(s *site) {
				s.current = release{effect: "pay", caller: formerly("charge")}
				s.stop(s.pods[0])
				s.pass(soon)
				restartAsTold(s)
			}},
		},
	})
}

func (s *site) plan(p *pod, m *yekbar.Message) {
	must.Succeed(s, s.store.InTx(s.Context(), func(ctx context.Context, tx tx) error { return p.charges.Plan(ctx, tx, m) }))
}

func TestAdviceAboutSubscriptions(t *testing.T) {
	follow(t, []row{
		{
			name:  "another subscription of the same stream",
			says:  "but was started for",
			in:    refusal,
			cause: steps(deploying(release{}), deploying(release{subscription: "$share/orders"})),
			ways: ways{
				"go back": deploying(release{}),
				"confirm it": func(s *site) {
					const command = "yekbar consumers confirm stock --subscription 'mem $share/orders' --reason TEXT"
					plan, err := s.told(command).PlanConfirm(s.Context(), "stock", "mem $share/orders")
					apply(s, plan, err)
					restart(s)
				},
			},
		},
		{
			name:  "two consumers of a queue in one service",
			says:  "read the same source or subscription",
			in:    refusal,
			cause: func(s *site) { s.deploy(s.withMailer("orders")) },
			ways:  ways{"open a source for each": func(s *site) { s.deploy(s.withMailer("mails")) }},
		},
		{
			name: "one consumer is added twice",
			says: "is added twice with one subscription",
			in:   refusal,
			cause: func(s *site) {
				s.deploy(release{more: func(p *pod) { p.app.Consume("stock", s.source("orders"), p.book, yekbar.Config{}, worker.Config{}) }})
			},
			ways: ways{"add it once": deploying(release{})},
		},
		{
			name:  "a second service on a queue",
			says:  "give the new consumer a durable, group or queue of its own",
			in:    refusal,
			cause: both(release{}, mailer("orders")),
			ways:  ways{"do so": steps(stopSecond, startMailer)},
		},
		{
			name:  "a second service on a queue, while the first is stopped",
			says:  "give the new one a subscription of its own",
			in:    refusal,
			cause: steps(deploying(release{}), (*site).stopAll, waiting(soon), deploying(mailer("orders")), restart),
			ways:  ways{"do so": steps(deploying(release{}), startMailer)},
		},
		{
			name: "a subscription of the same name, on an unknown broker",
			says: "reads a subscription of the same name",
			in:   lasting,
			cause: func(s *site) {
				early := mailer("")
				early.source = func(source) source { return unwrappingSource{Source: otherBroker().Source("orders")} }
				both(early, release{})(s)
			},
			ways: ways{"upgrade the other program": func(s *site) {
				s.stop(s.pods[0])
				s.current.source = func(source) source { return otherBroker().Source("orders") }
				s.start(s.current)
			}},
		},
	})
}

// otherBroker has a subscription with the name of the shop's.
func otherBroker() *membroker.Broker {
	caps := membroker.Typical()
	caps.Subscription = "mem orders"
	return membroker.New(membroker.Config{Capabilities: caps})
}

func TestOneConfirmationLetsANewConsumerInheritASubscription(t *testing.T) {
	onSite(t, "although its acknowledged messages have no claims", func(s *site) {
		steps(deploying(release{}), (*site).stopAll, waiting(soon))(s)
		s.deploy(mailer("orders"))
		s.see(refusal, looksRenamed)

		doOtherWork(s)
		s.deployTwice(mailer("orders"))
		s.wantNone("Run", s.refusals())

		// The confirmation is used up.
		s.order(3)
		s.pass(moment)
		byTopic := mailer("orders")
		byTopic.config.Scope = yekbar.ScopeTopic
		s.deploy(byTopic)
		s.see(refusal, "its claims have no scope")
	})
}

func TestNoFalseAlarmAboutNames(t *testing.T) {
	onSite(t, "a consumer of another broker is just starting", func(s *site) {
		// It has got this far, and has not stored its broker yet.
		must.Succeed(s, s.store.Register(s.Context(), storage.Registration{Consumer: "mail", Subscription: "mem orders"}))
		must.Get(s.store.Watermark(s.Context(), "mail", 30*24*time.Hour))
		deploying(release{})(s)

		abroad := mailer("")
		abroad.source = func(source) source { return otherBroker().Source("orders") }
		s.start(abroad)
		s.wantAllWell()
	})

	onSite(t, "other messages have the same IDs", func(s *site) {
		deploying(release{})(s)
		s.ranElsewhere("stock")

		letters := otherBroker()
		must.Succeed(s, letters.Publisher().Publish(s.Context(), []*yekbar.Message{{ID: "1", Topic: "letters", Payload: []byte("Dear Ada")}}))
		second := mailer("")
		second.source = func(source) source { return letters.Source("letters") }
		s.start(second)
		s.wantAllWell()
	})
}
