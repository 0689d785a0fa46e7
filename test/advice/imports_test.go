package advice

import (
	"context"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/worker"
)

func TestAdviceAboutImports(t *testing.T) {
	sendSource := func(s *site) { s.shape = func(m *yekbar.Message) { m.Source = "shop" } }
	importAs := func(from string) func(*site) { return func(s *site) { s.importInbox(from, s.stream[:legacyOrders]) } }
	identifyAs := func(from string) func(*site) {
		return changing(func(r *release) {
			r.config.ID = func(m *yekbar.Message) (string, string, error) { return from, m.ID, nil }
		})
	}
	startAfter := func(s *site) {
		s.told("start_after=legacy")
		s.stopAll()
		s.stream = nil
		delete(s.subscriptions, "orders")
		s.deploy(release{})
	}

	follow(t, []row{
		{
			name:  "the consumer has a scope",
			says:  "the imported claims have no scope, but Config.Scope adds one",
			in:    refusal,
			cause: steps(runLegacy, importAs(""), deploying(release{config: yekbar.Config{Scope: yekbar.ScopeTopic}})),
			ways:  ways{"ScopeGlobal": changing(func(r *release) { r.config.Scope = yekbar.ScopeGlobal })},
		},
		{
			name: "it has a scope, and no imported message can come",
			says: "imported messages would take effect again",
			in:   refusal,
			cause: func(s *site) {
				s.importInbox("", []*yekbar.Message{{ID: "of last year"}})
				deploying(release{config: yekbar.Config{Scope: yekbar.ScopeTopic}})(s)
			},
			ways: ways{"confirm it": steps(confirmIdentity, restart)},
		},
		{
			name:  "only the messages have a source",
			says:  "the imported claims have no CloudEvents source, but the first message has one",
			in:    refusal | checks,
			cause: steps(sendSource, runLegacy, importAs(""), deploying(release{})),
			ways:  ways{"import again": steps(importAs("shop"), restart), "Config.ID": identifyAs("")},
		},
		{
			name:  "only the claims have a source",
			says:  "do that, and start its workers again",
			in:    checks,
			cause: steps(runLegacy, importAs("shop"), deploying(release{})),
			ways:  ways{"import again": steps(importAs(""), restart), "Config.ID": identifyAs("shop")},
		},
		{
			name: "the subscription is reset after a takeover",
			says: "earlier messages take effect again unless you have imported them",
			in:   lasting,
			cause: func(s *site) {
				beginning := must.Get(s.source("orders").(broker.Positioner).Positions(s.Context()))
				runLegacy(s)
				for _, d := range must.Get(s.source("orders").Receive(s.Context(), legacyOrders)) {
					must.Succeed(s, d.Ack(s.Context()))
				}
				steps(importAs(""), deploying(release{worker: worker.Config{TakesOver: "a move"}}), (*site).stopAll)(s)
				must.Succeed(s, s.source("orders").(broker.Positioner).Rewind(s.Context(), beginning))
				s.deploy(release{})
			},
			ways: ways{"all were imported": restart},
		},
		{
			name: "the inbox was pruned",
			says: "only the later ones are in the imported inbox",
			in:   refusal,
			cause: func(s *site) {
				runLegacy(s)
				s.importInbox("", s.stream[25:])
				s.deploy(s.besideLegacy())
			},
			ways: ways{"start after the old consumer": startAfter},
		},
		{
			name: "the inbox may have been pruned",
			says: "if the inbox was pruned, they take effect again",
			in:   lasting,
			cause: func(s *site) {
				runLegacy(s)
				s.importInbox("", s.stream[25:27])
				s.deploy(s.besideLegacy())
			},
			ways: ways{"start after the old consumer": startAfter},
		},
	})
}

const legacyOrders = 30

// runLegacy lets the program before Yekbar handle the first orders.
func runLegacy(s *site) {
	s.order(legacyOrders)
	for _, m := range s.stream {
		must.Succeed(s, s.store.InTx(s.Context(), func(_ context.Context, tx tx) error { return tx.Put(m.ID, []byte{1}) }))
		must.Get(s.charge(s.Context(), &effect.Call{Message: m}))
	}
}

// importInbox stores what yekbar import does. from is the value in --source-column, or "".
func (s *site) importInbox(from string, rows []*yekbar.Message) {
	must.Succeed(s, s.store.ChangeSettings(s.Context(), "stock", func(stored *settings.Settings, _ time.Time) {
		before := stored.Import
		stored.Import = settings.Import{WithSource: before.WithSource || from != "", WithoutSource: before.WithoutSource || from == ""}
	}))

	importer := must.Get(yekbar.NewConsumer("stock", s.store, doNothing, yekbar.Config{Fingerprint: yekbar.NoFingerprint}))
	for _, m := range rows {
		must.Get(importer.Process(s.Context(), &yekbar.Message{Source: from, ID: m.ID}))
	}
}

func (s *site) besideLegacy() release {
	return release{source: func(inner source) source { return neighbourSource{inner, s.stream} }}
}

// A neighbourSource sees what the old program has acknowledged, as on NATS. It delivers nothing,
// which stands for a person who reacts in time.
type neighbourSource struct {
	source
	acknowledged []*yekbar.Message
}

func (neighbourSource) Unwrap() any { return nil }

func (n neighbourSource) AcknowledgedByOthers(context.Context, int) (map[string][]*yekbar.Message, error) {
	return map[string][]*yekbar.Message{"legacy": n.acknowledged}, nil
}

func (neighbourSource) Receive(ctx context.Context, _ int) ([]broker.Delivery, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}
