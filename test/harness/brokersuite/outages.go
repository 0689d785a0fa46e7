package brokersuite

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// ackReplyLost lets the broker receive an acknowledgement, and then breaks the connection
// before its reply arrives. The source must reconnect, and no message may be applied twice.
func ackReplyLost(s *scenario) {
	s.prepare(false)
	wire, sourceURL := s.throughProxy()
	s.publish(&yekbar.Message{ID: "m-1"})
	c := oneByOne.in(askBeforeAck)
	c.Source = sourceURL
	p := s.start(c)
	p.waitFor("applied m-1")
	p.waitFor(string(askBeforeAck))
	// The server is muted only once the source has sent something. The source may need a new
	// connection, and sends nothing on it before MariaDB's greeting.
	next := proxy.Fault{Do: proxy.Delay}
	if s.caps.ConfirmsAck {
		next.Delay = time.Minute // until Release
	}
	sent := wire.Arm(next)
	p.goOn()
	ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Second)
	defer cancel()
	err := sent.Wait(ctx)
	answered := wire.Mute()
	sent.Release()
	if err == nil && s.caps.ConfirmsAck {
		err = answered.Wait(ctx)
	}
	wire.CutAll()
	if err != nil {
		s.check(errors.New("brokersuite: the source did not send the acknowledgement, or the server did not answer it"))
	}

	s.publish(&yekbar.Message{ID: "m-2"})
	p.waitFor("applied m-2")
	p.waitFor("acknowledged m-2")
	s.waitSettled() // if the acknowledgement of m-1 was lost, m-1 comes again
	p.terminate()
	s.wantApplied("m-1", "m-2")
	s.wantNoFailures()
	s.wantAllAcknowledged()
}

// serverRestarts kills the broker's server again and again while a worker has messages and
// others wait. The worker must reconnect each time and leak nothing.
func serverRestarts(s *scenario) {
	s.prepare(true)
	consumers := func() (n int) {
		if s.sub.Consumers == nil {
			return -1
		}
		n, err := s.sub.Consumers(s.t.Context())
		s.must(err)
		return n
	}
	p := s.start(workerConfig{Concurrency: 4, Prefetch: 8, Measure: true, Slow: 20 * time.Millisecond})
	measure := func() (open resources) {
		p.Send("measure")
		line, err := p.WaitPrefix(s.patience(), "measured ")
		s.check(err)
		_, err = fmt.Sscanf(line, "measured %d goroutines, %d sockets", &open.goroutines, &open.sockets)
		s.check(err)
		return open
	}
	ids := s.publishNumbered("first", 1)
	p.waitFor("acknowledged first-1")
	before, consumersBefore := measure(), consumers()

	for round := range s.f.Restarts + 1 {
		if round > 0 {
			s.restartServer()
		}
		more := s.publishNumbered("r"+strconv.Itoa(round), 20)
		ids = append(ids, more...)
		s.eventually(func() error {
			if !slices.ContainsFunc(p.ids("applied"), func(id string) bool { return slices.Contains(more, id) }) {
				return fmt.Errorf("after %d restarts of the server, the worker applies no new message", round)
			}
			return nil
		})
	}
	s.waitApplied(ids...)
	s.waitSettled()

	// Connection pools may have grown. A leak would grow with each restart, and stay.
	// An acknowledgement whose answer was lost with the server keeps its goroutines
	// only until it times out. What is left when the worker ends is measured exactly:
	// see workerConfig.Measure.
	const growth = 10
	s.eventually(func() error {
		if after := measure(); after.goroutines > before.goroutines+growth || after.sockets > before.sockets+growth {
			return fmt.Errorf("the worker has %v after %d restarts of the server, and had %v before; want at most %d more", after, s.f.Restarts, before, growth)
		}
		return nil
	})
	if n := consumers(); n != consumersBefore {
		s.fail("the server has %d consumers after %d restarts, and had %d before", n, s.f.Restarts, consumersBefore)
	}
	p.terminate()
	s.wantApplied(ids...)
	s.wantNoFailures()
	s.wantAllAcknowledged()
}

func (s *scenario) restartServer() {
	s.t.Helper()
	if s.f.Ordered != "" {
		s.must(s.server.Stop())
	} else {
		s.must(s.server.Kill())
	}
	s.must(s.server.Restart())
}

// databaseDown kills the database for longer than the broker's lease. That must not cost a
// message any delivery.
func databaseDown(s *scenario) {
	server := servers.StartPostgreSQL(s.t, servers.Options{})
	s.database = server.NewDatabase(s.t)
	s.prepare(false)
	c := workerConfig{Concurrency: 2, Prefetch: 8, MaxAttempts: 1}
	p := s.start(c)
	ids := s.publishNumbered("before", 3)
	s.waitApplied(ids...)

	s.must(server.Kill())
	ids = append(ids, s.publishNumbered("during", 20)...)
	select {
	case <-p.Ended():
		s.fail("the worker ended while its database was down; %w", errors.Join(errors.New("want it to wait"), p.Err()))
	case <-time.After(max(3*s.f.Lease, s.caps.Lease+time.Second)):
	}
	// A message whose lease can't be extended comes again during the outage.
	extended := s.caps.Lease == 0 || s.caps.Extendable
	if n := len(p.ids("received")) - 3; n > c.Prefetch && extended {
		s.fail("while its database was down, the worker received %d messages, want at most %d", n, c.Prefetch)
	}
	s.must(server.Restart())

	s.waitApplied(ids...)
	p.waitAcknowledged(len(ids))
	s.waitSettled()
	p.terminate()
	s.wantApplied(ids...)
	s.wantNoFailures()
	if extended {
		for _, line := range p.Lines() {
			if s.f.CountsUnsent == "" && strings.HasPrefix(line, "received ") && !strings.HasSuffix(line, " attempt 1") && !strings.HasSuffix(line, " attempt 0") {
				s.fail("the worker printed %q, want each message to be delivered once", line)
			}
		}
		if n := len(p.ids("received")); n != len(ids) {
			s.fail("%d messages were delivered %d times, want once each", len(ids), n)
		}
	}
	s.wantAllAcknowledged()
}
