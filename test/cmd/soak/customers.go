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
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// copies returns how often an order is sent.
func copies(o order) int {
	if o.Number%10 == 0 {
		return 2
	}
	return 1
}

// customers send orders to the processes of a balancer, and note them in a ledger.
type customers struct {
	ledger   *ledger
	balancer *balancer
}

func (s *site) startCustomers(rate int) (stop func()) {
	return customers{&s.ledger, &s.balancer}.start(s.ctx, s, rate)
}

// start places rate orders a second until stop is called. Requests that have begun are
// repeated until they succeed, or t ends.
func (c customers) start(ctx context.Context, t subprocess.Test, rate int) (stop func()) {
	var ordering, requests sync.WaitGroup
	alive, leave := context.WithCancel(ctx)
	open, closeShop := context.WithCancel(alive)
	t.Cleanup(func() {
		leave()
		ordering.Wait()
		requests.Wait()
	})
	ordering.Go(func() {
		// Uneven gaps keep the orders out of step with the shop's timers.
		for rate > 0 && wait.For(open, (time.Second/2+rand.N(time.Second))/time.Duration(rate)) {
			o := c.ledger.add(order{Customer: fmt.Sprint("customer-", rand.N(2000))})
			for range copies(o) {
				requests.Go(func() { c.insist(alive, o) })
			}
		}
	})
	return func() {
		closeShop()
		ordering.Wait()
	}
}

func (c customers) insist(ctx context.Context, o order) {
	for c.post(ctx, o) != nil {
		if !wait.For(ctx, time.Second) {
			return
		}
	}
}

// post sends an order to any process, as a load balancer does.
func (c customers) post(ctx context.Context, o order) error {
	ready := c.balancer.all()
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
