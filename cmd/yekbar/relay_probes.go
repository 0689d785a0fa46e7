package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/web"
	"github.com/yekbar-go/yekbar/internal/parts/health"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
)

var errRelayStarting = mark.OwnSummary(fmt.Errorf("yekbar relay: %w", mark.ErrStarting))

// relayProbes answer as those of a service without an API do.
type relayProbes struct {
	destinations relayDestinations
	relay        atomic.Pointer[outbox.Relay] // nil until the database has answered
}

// serve answers at an address until stop is called.
func (p *relayProbes) serve(address string, log *slog.Logger) (stop func() error, err error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--probes: %w; use a free HOST:PORT", err)
	}
	mux := health.Mux(p.health, p.ready)
	log.Info("listening", "address", l.Addr().String())

	var served error
	stopServing := wait.Start(context.Background(), func(ctx context.Context) {
		served = web.Serve(ctx, l, mux, log)
	})
	return func() error {
		stopServing()
		return served
	}, nil
}

func (p *relayProbes) health() error {
	if relay := p.relay.Load(); relay != nil {
		return errors.Join(p.destinations.problem(), relay.Health())
	}
	return errRelayStarting
}

func (p *relayProbes) ready() error {
	if relay := p.relay.Load(); relay != nil {
		select {
		case <-relay.Prepared():
			return p.destinations.problem()
		default:
		}
	}
	return errRelayStarting
}
