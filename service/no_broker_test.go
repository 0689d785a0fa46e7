package service_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
)

func routeWithoutPublisher(pattern string) outbox.RelayConfig {
	return outbox.RelayConfig{Routes: []outbox.Route{{Pattern: pattern}}}
}

func TestErrAcceptsAMissingBrokerAndRunRefusesIt(t *testing.T) {
	const noRoute = `no publisher for the route of "partner.>"`
	for name, test := range map[string]struct {
		add  func(lab)
		want string
	}{
		"the only route": {func(l lab) { l.Outbox(nil, routeWithoutPublisher("partner.>")) }, noRoute},
		"a route beside a publisher": {func(l lab) {
			l.Outbox(l.broker.Publisher(), routeWithoutPublisher("partner.>"))
		}, noRoute},
		"a result of Publisher": {func(l lab) { l.Outbox(l.Publisher(nil, nil)) }, "no publisher"},
		"a result of Source":    {func(l lab) { l.Consume("a", l.Source(nil, nil), nothing) }, "no source"},
		"a batch handler": {func(l lab) {
			l.ConsumeBatches("a", nil, func(context.Context, tx, []*yekbar.Message) error { return nil })
		}, "no source"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, service.Config{})
			test.add(l)
			l.ok(l.Err())

			// A service that starts by mistake then ends without an error.
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			l.wantError(l.Run(ended), test.want)
		})
	}
}

func TestAnOutboxTakesMessagesWhileARouteHasNoPublisher(t *testing.T) {
	l := newLab(t, service.Config{})
	config := routeWithoutPublisher("partner.>")
	box := l.Outbox(nil, config)

	l.ok(l.store.InTx(t.Context(), func(ctx context.Context, tx tx) error {
		return box.AddJSON(ctx, tx, "partner.paid", "", 1)
	}))
	if config.Routes[0].To != nil {
		t.Error("Outbox has changed the caller's routes")
	}
}

func TestErrReportsTheOtherMistakesOfARouteWithoutAPublisher(t *testing.T) {
	l := newLab(t, service.Config{})
	l.Outbox(nil, routeWithoutPublisher("partner..paid"))
	l.wantError(l.Err(), "has an empty part")
}

func TestAPublisherThatFailedToOpenIsReportedOnlyOnce(t *testing.T) {
	l := newLab(t, service.Config{})
	refused := l.Publisher(nil, errors.New("the password is wrong"))
	l.Outbox(nil, outbox.RelayConfig{Routes: []outbox.Route{{Pattern: "partner.>", To: refused}}})

	err := l.Run(t.Context())
	l.wantError(err, "the password is wrong")
	if err != nil && strings.Contains(err.Error(), "no publisher") {
		t.Errorf("Run also advises to open the publisher: %v", err)
	}
}
