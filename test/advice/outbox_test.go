package advice

import (
	"context"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/push"
)

func TestAdviceAboutTheOutbox(t *testing.T) {
	usual := outbox.RelayConfig{}
	runRelay := func(s *site) { s.deploy(relayTo(s.invoices, usual)) }
	runTwo := func(s *site) { both(relayTo(s.invoices, usual), relayTo(s.invoices, usual))(s) }
	mendSecond := func(s *site) { replaceSecond(relayTo(s.invoices, usual))(s) }

	follow(t, []row{
		{
			name:  "no relay",
			says:  "no relay runs, and",
			in:    checks,
			cause: steps(deploying(release{}), addInvoice),
			ways:  ways{"run one": steps(runRelay, wantInvoices(1))},
		},
		{
			name:  "the destination is down",
			says:  "a destination may be down",
			in:    checks,
			cause: steps(func(s *site) { s.invoices.SetOutage(true) }, runRelay, addInvoice, waiting(soon)),
			ways: ways{"repair it": func(s *site) {
				s.see(logs, "a destination is unavailable")
				s.invoices.SetOutage(false)
				wantInvoices(1)(s)
			}},
		},
		{
			name: "a dead message",
			says: "they are not sent until a person decides",
			in:   checks,
			cause: func(s *site) {
				addInvoice(s)
				refusing := &push.Publisher{Send: func(context.Context, *yekbar.Message, map[string]string) error { return broker.ErrUnroutable }}
				s.deploy(release{more: func(p *pod) { p.app.Outbox(refusing, outbox.Config{}, outbox.RelayConfig{MaxAttempts: 1}) }})
				runRelay(s)
			},
			ways: ways{
				"retry it": func(s *site) {
					plan, err := s.told("yekbar outbox retry --all --reason TEXT").PlanOutboxRetry(s.Context(), operate.OutboxChoice{All: true})
					apply(s, plan, err)
					wantInvoices(1)(s)
				},
				"discard it": func(s *site) {
					plan, err := s.told("yekbar outbox discard").PlanOutboxDiscard(s.Context(), operate.OutboxChoice{All: true})
					apply(s, plan, err)
					wantInvoices(0)(s)
				},
			},
		},
		{
			name: "two relays with one name",
			says: "two relays run with one name",
			in:   lasting,
			cause: func(s *site) {
				named := relayTo(s.invoices, outbox.RelayConfig{Name: "relay"})
				both(named, named)(s)
			},
			ways: ways{"remove the name": steps(runTwo, addInvoice, wantInvoices(1))},
		},
		{
			name:  "two relays with two brokers",
			says:  "which sends its messages to another destination",
			in:    refusal,
			cause: func(s *site) { both(relayTo(s.invoices, usual), relayTo(otherBroker(), usual))(s) },
			ways:  ways{"the same URL": steps(mendSecond, addInvoice, wantInvoices(1))},
		},
		{
			name:  "the destination has moved",
			says:  "its messages shall now go to this relay's destinations",
			in:    refusal,
			cause: steps(deploying(relayTo(otherBroker(), usual)), (*site).stopAll, addInvoice, runRelay),
			ways:  ways{"confirm it": steps(confirmMove, runRelay, wantInvoices(1))},
		},
		{
			name: "a relay runs on after a move",
			says: "the outbox has other destinations now",
			in:   checks,
			cause: func(s *site) {
				both(relayTo(otherBroker(), usual), relayTo(s.invoices, usual))(s)
				s.see(refusal, "--confirm-move")
				confirmMove(s)
				s.pass(time.Minute)
			},
			ways: ways{"finish the rollout": steps(runRelay, addInvoice, wantInvoices(1))},
		},
		{
			name: "Listen behind a pooler",
			says: "the relay can't listen for messages of other processes",
			in:   lasting,
			cause: func(s *site) {
				r := relayTo(s.invoices, outbox.RelayConfig{Listen: true})
				r.store = func(inner *memtest.Store) yekbar.Store[tx] { return pooledStore{inner} }
				s.deploy(r)
			},
			ways: ways{"switch it off": runRelay},
		},
		{
			name: "the ID is that of the message",
			says: "its ID is that of the handler's message, and another message has already used it",
			in:   logs,
			cause: func(s *site) {
				s.publishFromTwoShops("a")
				s.deploy(s.invoicing(func(m *yekbar.Message) string { return m.ID }))
			},
			ways: ways{"leave it empty": func(s *site) {
				s.deploy(s.invoicing(func(*yekbar.Message) string { return "" }))
				replayDead(s)
				wantInvoices(2)(s)
			}},
		},
		{
			name: "one ID for two messages of a transaction",
			says: "this transaction has already added another message with the ID",
			in:   logs,
			cause: func(s *site) {
				s.publish(&yekbar.Message{Source: "east", ID: "a", Topic: "orders"})
				s.deploy(s.invoicingTwice("r-1", "r-1"))
			},
			ways: ways{"a suffix": func(s *site) {
				s.deploy(s.invoicingTwice("r-1/tea", "r-1/milk"))
				replayDead(s)
				wantInvoices(2)(s)
			}},
		},
		{
			name: "two consumers add one ID",
			says: "without a source, so the receiver would apply it twice",
			in:   logs,
			cause: func(s *site) {
				must.Get(s.pricing().Process(s.Context(), &yekbar.Message{ID: "a"}))
				s.publish(&yekbar.Message{Source: "east", ID: "a", Topic: "orders"})
				s.deploy(s.invoicing(func(*yekbar.Message) string { return "priced/S1" }))
			},
			ways: ways{
				"Config.Source": func(s *site) {
					s.deploy(s.sending(outbox.Config{Source: "prices"}, func(*yekbar.Message) []*yekbar.Message { return priced("") }))
					replayDead(s)
					wantInvoices(2)(s) // the receiver sees one message and its copy
				},
				"Message.Source": func(s *site) {
					s.deploy(s.sending(outbox.Config{}, func(*yekbar.Message) []*yekbar.Message { return priced("stock") }))
					replayDead(s)
					wantInvoices(2)(s)
				},
			},
		},
		{
			name: "the ID contains that of the message",
			says: "two messages with the same ID have added an outbox message whose ID contains theirs",
			in:   lasting,
			cause: func(s *site) {
				s.publishFromTwoShops("a")
				s.deploy(s.invoicing(func(m *yekbar.Message) string { return "invoice-" + m.ID }))
			},
			ways: ways{"leave it empty": func(s *site) {
				s.deploy(s.invoicing(func(*yekbar.Message) string { return "" }))
				s.publishFromTwoShops("b")
				wantInvoices(4)(s)
			}},
		},
		{
			name:  "no publisher",
			says:  "the outbox has no publisher",
			in:    refusal,
			cause: deploying(release{more: func(p *pod) { p.app.Outbox(nil, outbox.Config{}, usual) }}),
			ways: ways{
				"open one":           runRelay,
				"OutboxWithoutRelay": deploying(release{more: func(p *pod) { p.app.OutboxWithoutRelay(outbox.Config{}) }}),
			},
		},
		{
			name: "an outbox for each destination",
			says: "Outbox is called twice",
			in:   refusal,
			cause: func(s *site) {
				s.deploy(release{more: func(p *pod) {
					p.app.Outbox(otherBroker().Publisher(), outbox.Config{}, usual)
					p.app.Outbox(s.invoices.Publisher(), outbox.Config{}, usual)
				}})
			},
			ways: ways{"Routes": func(s *site) {
				s.deploy(relayTo(otherBroker(), outbox.RelayConfig{Routes: []outbox.Route{{Pattern: "invoices", To: s.invoices.Publisher()}}}))
				addInvoice(s)
				wantInvoices(1)(s)
			}},
		},
	})
}

func relayTo(b *membroker.Broker, c outbox.RelayConfig) release {
	return release{more: func(p *pod) { p.app.Outbox(b.Publisher(), outbox.Config{}, c) }}
}

func confirmMove(s *site) {
	number := regexp.MustCompile(`--confirm-move (\d+)`).FindStringSubmatch(s.message)[1]
	plan, err := s.told("yekbar outbox retry --confirm-move "+number+" --reason TEXT").PlanOutboxMove(s.Context(), must.Get(strconv.ParseInt(number, 10, 64)))
	apply(s, plan, err)
}

// invoicing returns a release that sends an invoice for each message of another shop.
func (s *site) invoicing(id func(*yekbar.Message) string) release {
	return s.sending(outbox.Config{}, func(m *yekbar.Message) []*yekbar.Message {
		return []*yekbar.Message{{ID: id(m), Topic: "invoices"}}
	})
}

// invoicingTwice is invoicing with two different invoices.
func (s *site) invoicingTwice(teaID, milkID string) release {
	return s.sending(outbox.Config{}, func(*yekbar.Message) []*yekbar.Message {
		return []*yekbar.Message{
			{ID: teaID, Topic: "invoices", Payload: []byte("tea")},
			{ID: milkID, Topic: "invoices", Payload: []byte("milk")},
		}
	})
}

// sending returns a release that adds messages for each message of another shop.
func (s *site) sending(c outbox.Config, messages func(*yekbar.Message) []*yekbar.Message) release {
	box := must.Get(outbox.New(s.store, c))
	r := relayTo(s.invoices, outbox.RelayConfig{})
	r.handler = forOtherShops(func(ctx context.Context, tx tx, m *yekbar.Message) error {
		return box.Add(ctx, tx, messages(m)...)
	})
	return r
}

func priced(source string) []*yekbar.Message {
	return []*yekbar.Message{{ID: "priced/S1", Source: source, Topic: "invoices"}}
}

// pricing returns a second consumer that adds the message of priced.
func (s *site) pricing() consumer {
	box := must.Get(outbox.New(s.store, outbox.Config{}))
	return must.Get(yekbar.NewConsumer("prices", s.store, func(ctx context.Context, tx tx, _ *yekbar.Message) error {
		return box.Add(ctx, tx, priced("")...)
	}, yekbar.Config{}))
}

func addInvoice(s *site) {
	box := must.Get(outbox.New(s.store, outbox.Config{}))
	must.Succeed(s, s.store.InTx(s.Context(), func(ctx context.Context, tx tx) error {
		return box.Add(ctx, tx, &yekbar.Message{Topic: "invoices"})
	}))
}

func wantInvoices(want int) func(*site) {
	return func(s *site) {
		s.pass(time.Minute)
		if sent := len(s.invoices.Messages("invoices")); sent != want {
			s.Errorf("%d invoices were sent, want %d", sent, want)
		}
	}
}

// A pooledStore has an outbox that tries in vain to listen.
type pooledStore struct{ *memtest.Store }

func (p pooledStore) OutboxQueue() outboxtable.Queue { return deafQueue{p.Store.OutboxQueue()} }

type deafQueue struct{ outboxtable.Queue }

func (deafQueue) Listen(context.Context, func()) error { return errDown }
