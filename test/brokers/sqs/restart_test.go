package sqs_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestTwentyRestarts kills the server twenty times while a source and a publisher
// use it. Every confirmed message must be delivered. It is not parallel, because it
// counts the goroutines of the process.
func TestTwentyRestarts(t *testing.T) {
	servers.Long(t)
	server := servers.StartElasticMQ(t, servers.Options{})
	q := newQueue(t, server.URL(), "", sqsbroker.QueueConfig{Visibility: 3 * time.Second})
	s := q.source(t)
	p, err := sqsbroker.NewPublisher(t.Context(), q.client, sqsbroker.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	missing := map[string]bool{}
	receiveAll := func() {
		ds, err := s.Receive(ctx, 10)
		if err != nil && !errors.Is(err, broker.ErrOutage) {
			t.Fatal(err)
		}
		for _, d := range ds {
			if err := d.Ack(ctx); err == nil {
				delete(missing, brokersuite.Message(t, d).ID)
			} else if !errors.Is(err, broker.ErrOutage) && !errors.Is(err, broker.ErrLost) {
				t.Error(err)
			}
		}
	}
	before := runtime.NumGoroutine()
	for round := range 20 {
		id := fmt.Sprintf("m-%d", round)
		if err := p.Publish(ctx, []*yekbar.Message{{ID: id, Topic: q.name}}); err != nil {
			t.Fatal(err)
		}
		missing[id] = true
		if round%2 == 0 {
			receiveAll()
		}
		if err := server.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := server.Restart(); err != nil {
			t.Fatal(err)
		}
	}
	for len(missing) > 0 {
		receiveAll()
	}
	if after := runtime.NumGoroutine(); after > before+20 { // open connections have goroutines, too
		t.Errorf("%d goroutines before, %d after", before, after)
	}
}
