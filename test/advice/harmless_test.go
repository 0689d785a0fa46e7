package advice

import (
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/worker"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// A false stop is a fault too. So each change of this table must start without a step, without a
// warning and without a pause. A new check of the start adds the harmless changes that resemble its
// mistake. Those of a relay are in outbox/relay_admission_test.go. Those that need a real server, such
// as a promoted standby or a new password, are in test/databases/upkeep and test/databases/secrets.
func TestHarmlessChangesNeedNoStep(t *testing.T) {
	byOrder := yekbar.FromJSON("order").ID
	withID := func(id yekbar.IDFunc) release { return release{config: yekbar.Config{ID: id}, source: withoutHistory} }
	withFallback := withID(yekbar.FirstID(byOrder, yekbar.FromHeader("order").ID))
	inFunction := release{config: yekbar.Config{ID: func(m *yekbar.Message) (string, string, error) { return byOrder(m) }}}
	deploy := func(r release) func(*site) { return func(s *site) { s.deploy(r) } }

	for name, c := range map[string]struct {
		before release
		change func(*site)
	}{
		"a restart": {change: restart},
		"more replicas": {change: func(s *site) {
			s.start(s.current)
			s.start(s.current)
		}},
		"a month without a worker": {change: steps((*site).stopAll, waiting(month), restart)},

		"a new consumer in the service": {change: func(s *site) { s.deploy(s.withMailer("mails")) }},
		"a new consumer in another program": {change: func(s *site) {
			s.ranElsewhere("stock")
			s.start(mailer("mails"))
		}},
		"a new consumer in another program, while the first is stopped": {change: func(s *site) {
			s.stopAll()
			s.ranElsewhere("stock")
			s.start(mailer("mails"))
			s.pass(moment)
			s.start(s.current)
		}},
		"a new consumer beside a program without a name": {change: func(s *site) {
			s.changeSettings("stock", func(stored *settings.Settings) { stored.Program = "" })
			s.start(mailer("mails"))
		}},
		"a new consumer of another stream, in another process of the program": {
			before: release{source: namedAs("nats ORDERS/stock")},
			change: func(s *site) {
				other := mailer("letters")
				other.source = namedAs("nats LETTERS/mail")
				s.start(other)
			},
		},
		"a new consumer of another part of the stream": {
			before: release{source: namedAs("nats ORDERS/stock", "orders.0")},
			change: func(s *site) {
				other := mailer("letters")
				other.source = namedAs("nats ORDERS/mail", "orders.1")
				s.start(other)
			},
		},
		"a new consumer for the broker of another region": {change: func(s *site) {
			abroad := mailer("")
			abroad.source = func(source) source { return otherBroker().Source("orders") }
			s.start(abroad)
		}},
		"a new consumer after the removal of another": {change: func(s *site) {
			s.deploy(s.withMailer("mails"))
			s.deploy(release{})
			s.confirmRemoval("mail")
			s.deploy(s.withStatistics())
		}},
		"a new consumer, a month after another has ended": {change: func(s *site) {
			s.deploy(s.withMailer("mails"))
			s.stopAll()
			s.pass(month)
			s.deploy(s.withStatistics())
			s.pass(moment)
			s.confirmRemoval("mail") // only for doctor, which misses its workers
		}},

		"a rollback of new settings": {change: steps(
			deploying(release{config: yekbar.Config{Timeout: time.Minute}, worker: worker.Config{Concurrency: 2}}),
			deploy(release{}),
		)},
		"a rollback of a refused ID":   {change: steps(deploy(idWithPrefix("a")), deploy(release{}))},
		"a rollback of a refused name": {change: steps(deploy(release{consumer: "inventory", subscription: "inventory"}), deploy(release{}))},

		"a fallback for the ID":            {withID(byOrder), deploy(withFallback)},
		"a rollback of that fallback":      {withFallback, deploy(withID(byOrder))},
		"FirstID with one place":           {withID(byOrder), deploy(withID(yekbar.FirstID(byOrder)))},
		"the same ID from a function":      {release{config: yekbar.Config{ID: byOrder}}, deploy(inFunction)},
		"the same ID from the payload":     {change: deploy(release{config: yekbar.Config{ID: byOrder}})},
		"ScopeGlobal in place of no scope": {change: deploy(release{config: yekbar.Config{Scope: yekbar.ScopeGlobal}})},
		"TakesOver stays in the code":      {takingOver, steps(restart, deploying(takingOver))},

		"a failover to a standby that has all commits": {change: func(s *site) { s.restore(s.store.Backup()) }},
		"a developer's reset": {change: func(s *site) {
			s.stopAll()
			yekbartest.Reset(s, s.store)
			restart(s)
		}},
		"a relay with more replicas": {change: func(s *site) {
			s.deploy(relayTo(s.invoices, outbox.RelayConfig{}))
			s.start(s.current)
		}},
	} {
		for ending, kills := range map[string]bool{"": false, ", with kills": true} {
			onSite(t, name+ending, func(s *site) {
				s.kills = kills
				deploying(c.before)(s)
				c.change(s)
				s.pass(moment)
				s.wantNone("Run", s.refusals())

				// After a reset, the earlier orders have no claims.
				if !strings.Contains(name, "reset") {
					s.sendCopies()
				}
				s.wantAllWell()
			})
		}
	}
}

// withStatistics is the shop with a consumer that has its own subscription.
func (s *site) withStatistics() release {
	return release{more: func(p *pod) {
		p.app.Consume("statistics", s.source("statistics"), doNothing, yekbar.Config{}, worker.Config{})
	}}
}

func (s *site) confirmRemoval(consumer string) {
	plan, err := s.operator().PlanConfirmRemoval(s.Context(), consumer)
	apply(s, plan, err)
}

// ranElsewhere makes it seem that a consumer belongs to another program than this test.
func (s *site) ranElsewhere(consumer string) {
	s.changeSettings(consumer, func(stored *settings.Settings) { stored.Program = "example.com/other" })
}

func (s *site) changeSettings(consumer string, change func(*settings.Settings)) {
	must.Succeed(s, s.store.ChangeSettings(s.Context(), consumer, func(stored *settings.Settings, _ time.Time) { change(stored) }))
}

// namedAs gives a source the name and the subjects that a real broker's subscription has.
func namedAs(subscription string, subjects ...string) func(source) source {
	return func(s source) source { return namedSource{s, subscription, subjects} }
}

type namedSource struct {
	broker.Source
	subscription string
	subjects     []string
}

func (n namedSource) Subjects() []string { return n.subjects }

func (n namedSource) Unwrap() any { return n.Source }

func (n namedSource) Capabilities() broker.Capabilities {
	caps := n.Source.Capabilities()
	caps.Subscription = n.subscription
	return caps
}
