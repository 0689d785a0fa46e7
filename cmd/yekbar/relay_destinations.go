package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/internal/parts/late"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
)

// closeTimeout bounds closing a publisher. By then the broker has answered for
// all its messages.
const closeTimeout = 5 * time.Second

// A relayDestination is a --route, or --to.
type relayDestination struct {
	pattern string // "": all topics that match no other pattern
	url     string
	broker  *brokers.Broker
	// publisher is shared by all destinations with the same URL.
	publisher broker.Publisher
}

// relayDestinations are the routes in the order of the flags, and then --to.
type relayDestinations []*relayDestination

// parseDestinations reads the flags. It doesn't connect.
func parseDestinations(to string, routes []string) (all relayDestinations, err error) {
	var errs []error
	add := func(flag, pattern, url string) {
		b, err := brokers.ParseDestination(url)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", flag, err))
		}
		// Also with a wrong URL, so that the caller can still check the pattern.
		all = append(all, &relayDestination{pattern: pattern, url: url, broker: b, publisher: unopened{}})
	}
	for _, r := range routes {
		pattern, url, ok := strings.Cut(r, "=")

		// Without a pattern, the = may be one of the URL's options or its password.
		if !ok || pattern == "" || strings.Contains(pattern, "://") {
			errs = append(errs, errors.New("--route: use PATTERN=URL, such as 'orders.*=nats://127.0.0.1:4222'"))
			continue
		}
		add("--route "+pattern, pattern, url)
	}
	if to != "" {
		add("--to", "", to)
	}
	if to == "" && len(routes) == 0 {
		errs = append(errs, fmt.Errorf("where should the messages go? Use --to URL, or --route PATTERN=URL: %s", brokers.DestinationForms()))
	}
	return all, errors.Join(errs...)
}

// topics says in words which topics go to d.
func (all relayDestinations) topics(d *relayDestination) string {
	switch {
	case d.pattern != "":
		return d.pattern
	case len(all) == 1:
		return "all topics"
	}
	return "all other topics"
}

// unopened is the publisher of a destination before open, so that the routes can be
// validated.
type unopened struct{ broker.Publisher }

// open connects to each URL once. With wait, it leaves a broker that is down to connectLater.
func (all relayDestinations) open(ctx context.Context, wait bool, log *slog.Logger) error {
	opened := map[string]broker.Publisher{}
	for _, d := range all {
		if opened[d.url] == nil {
			publisher, err := d.open(ctx, wait, log)
			if err != nil {
				return openError(ctx, fmt.Errorf("%s: %w", d.broker, err))
			}
			opened[d.url] = publisher
		}
		d.publisher = opened[d.url]
	}
	return nil
}

func (d *relayDestination) open(ctx context.Context, wait bool, log *slog.Logger) (broker.Publisher, error) {
	if wait {
		return late.OpenPublisher(ctx, log.With("destination", d.broker.String()), d.broker.OpenPublisher)
	}
	return d.broker.OpenPublisher(ctx)
}

// connectLater tries the brokers that were down, until they answer or stop is called.
func (all relayDestinations) connectLater(ctx context.Context) (stop func()) {
	var tries []func(context.Context)
	for _, d := range all {
		if p, ok := d.publisher.(*late.Publisher); ok {
			tries = append(tries, func(ctx context.Context) {
				_ = p.Run(ctx) // it is always nil
			})
		}
	}
	return wait.Start(ctx, tries...)
}

// problem names the destinations that are not open yet.
func (all relayDestinations) problem() error {
	var errs []error
	for _, d := range all {
		if p, ok := d.publisher.(*late.Publisher); ok {
			summary := "yekbar relay: the destination of " + all.topics(d) + ": " + late.NotConnected
			errs = append(errs, mark.WithSummary(summary, p.Problem()))
		}
	}
	return errors.Join(errs...)
}

// close closes the publishers that open has opened. That can fail for a lost connection,
// which is no error: messages that were not confirmed are still in the outbox.
func (all relayDestinations) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	closed := map[string]bool{}
	for _, d := range all {
		if _, never := d.publisher.(unopened); never || closed[d.url] {
			continue
		}
		closed[d.url] = true
		_ = d.publisher.Close(ctx)
	}
}

// clean removes the secrets of all URLs from err's text.
func (all relayDestinations) clean(err error) error {
	for _, d := range all {
		err = d.broker.Clean(err)
	}
	return err
}

// routes returns the destinations that have a pattern.
func (all relayDestinations) routes() (routes []outbox.Route) {
	for _, d := range all {
		if d.pattern != "" {
			routes = append(routes, outbox.Route{Pattern: d.pattern, To: d.publisher})
		}
	}
	return routes
}

// fallback returns the publisher for topics that match no pattern, or nil.
func (all relayDestinations) fallback() broker.Publisher {
	for _, d := range all {
		if d.pattern == "" {
			return d.publisher
		}
	}
	return nil
}
