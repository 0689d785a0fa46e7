package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// copies returns how often an order is sent.
func copies(o order) int {
	if o.Number%10 == 0 {
		return 2
	}
	return 1
}

// startCustomers places rate orders a second until stop is called. Requests that have begun
// are repeated until they succeed, or the series ends.
func (s *site) startCustomers(rate int) (stop func()) {
	var ordering, requests sync.WaitGroup
	alive, leave := context.WithCancel(s.ctx)
	open, closeShop := context.WithCancel(alive)
	s.Cleanup(func() {
		leave()
		ordering.Wait()
		requests.Wait()
	})
	ordering.Go(func() {
		// Uneven gaps keep the orders out of step with the shop's timers.
		for rate > 0 && wait.For(open, (time.Second/2+rand.N(time.Second))/time.Duration(rate)) {
			o := s.ledger.add(order{Customer: fmt.Sprint("customer-", rand.N(2000))})
			for range copies(o) {
				requests.Go(func() { s.insist(alive, o) })
			}
		}
	})
	return func() {
		closeShop()
		ordering.Wait()
	}
}

func (s *site) insist(ctx context.Context, o order) {
	for s.post(ctx, o) != nil {
		if !wait.For(ctx, time.Second) {
			return
		}
	}
}

// post sends an order to any process, as a load balancer does.
func (s *site) post(ctx context.Context, o order) error {
	ready := s.balancer.all()
	if len(ready) == 0 {
		return errors.New("no process is ready")
	}
	body, err := json.Marshal(o)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+ready[rand.N(len(ready))].API, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Idempotency-Key", "order-"+o.id())
	return send(r, nil)
}

// importOrders publishes n orders like this one at once, and returns the last.
func (s *site) importOrders(n int, like order) (last order) {
	like.Imported = true
	var confirmations []jetstream.PubAckFuture
	for range n {
		last = s.ledger.add(like)
		payload, err := json.Marshal(last)
		s.check(err)
		header := nats.Header{"ce-id": {"import-" + last.id()}}
		if like.Customer != "" {
			header.Set("ce-partitionkey", like.Customer)
		}
		confirmation, err := s.js.PublishMsgAsync(&nats.Msg{Subject: topic, Data: payload, Header: header})
		s.check(err)
		confirmations = append(confirmations, confirmation)
	}
	for _, c := range confirmations {
		receive(s.script, "NATS to confirm an imported order", c.Ok())
	}
	return last
}
