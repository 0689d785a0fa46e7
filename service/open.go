package service

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/parts/late"
)

// OpenSource is s.Source(open(ctx, url)) for a service that must start while its broker is down:
//
//	from := service.OpenSource(ctx, app, natsbroker.OpenSource, url)
//
// It tries once, for up to ten seconds. A malformed URL, or a refused password, certificate or
// queue, is an error of the set-up. If nobody answers, the service starts, and tries again at
// least every two seconds. A wrong host or port looks the same. Health and the log report the
// cause until the source is open, also if the broker returns and refuses. The service's
// effects wait too, because only the broker shows whether the database was restored.
//
// Pass the result to Consume or Worker as it is. To wrap the source, do that in open. url may
// have any type, so open may also be a NewSource that takes a configuration.
func OpenSource[Tx, URL any, S broker.Source](ctx context.Context, s *Service[Tx], open func(context.Context, URL) (S, error), url URL) broker.Source {
	source, err := late.OpenSource(ctx, s.log(), func(ctx context.Context) (broker.Source, error) { return open(ctx, url) })
	if waiting, ok := source.(*late.Source); ok {
		waiting.Accept = func() error { return s.checkLateReaders(waiting) }
		s.lateSources = append(s.lateSources, waiting)
	}
	return s.Source(source, err)
}

// OpenPublisher is [OpenSource] for a publisher. Until it is open, messages wait in the outbox,
// Publish returns broker.ErrOutage, and MaxSize is unknown. So set outbox.Config.MaxSize if Add
// must always refuse a message that is too large.
func OpenPublisher[Tx, URL any, P broker.Publisher](ctx context.Context, s *Service[Tx], open func(context.Context, URL) (P, error), url URL) broker.Publisher {
	publisher, err := late.OpenPublisher(ctx, s.log(), func(ctx context.Context) (broker.Publisher, error) {
		opened, err := open(ctx, url)
		if err == nil {
			s.tryLateSources(ctx)
		}
		return opened, err
	})
	if waiting, ok := publisher.(*late.Publisher); ok {
		s.add(relay, waiting)
		s.latePublishers = append(s.latePublishers, waiting)
	}
	return s.Publisher(publisher, err)
}

// sourcesFirst is how long a publisher waits for sources, which may have another broker.
const sourcesFirst = 10 * time.Second

// tryLateSources lets sources create their queues before a publisher sends. MQTT would drop a
// message that has no subscription yet.
func (s *Service[Tx]) tryLateSources(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, sourcesFirst)
	defer cancel()
	var tries sync.WaitGroup
	for _, source := range s.lateSources {
		tries.Go(func() { _, _ = source.Try(ctx) }) // its worker reports the error
	}
	tries.Wait()
}

// AwaitDatabase waits until the store's database answers, or ctx ends. Call it before steps of
// your own, such as a migration; Run waits by itself. It returns at once if the server refuses,
// for example the password.
//
// Only Run opens the port of the probes. So a startup probe fails during this wait, and can restart
// the process in a long outage.
func (s *Service[Tx]) AwaitDatabase(ctx context.Context) error {
	if err := late.AwaitDatabase(ctx, s.log(), s.migrator); err != nil {
		return fmt.Errorf("yekbar/service: connecting to the database: %w", err)
	}
	return nil
}
