package webhook

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/webhook"
)

func TestMain(m *testing.M) { os.Exit(brokersuite.Main(m, open)) }

func open(ctx context.Context, url string) (broker.Source, error) {
	return webhook.OpenSource(ctx, url)
}

// TestProcesses runs the suite for brokers with processes that are killed. HTTP has
// no redelivery, so the sender repeats its requests.
func TestProcesses(t *testing.T) {
	brokersuite.Run(t, brokersuite.Fixture{
		Shared:  func(testing.TB) string { return "" },
		Prepare: prepare,
		Lease:   time.Second,
		NoRelay: "the sender opens the connections, and repeats a request whose answer was lost",
	})
}

func prepare(t testing.TB, _ string) brokersuite.Subscription {
	t.Helper()
	s := &sender{}
	s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(t.Context()))
	options := url.Values{"format": {"cloudevents"}, "unsigned": {"a test on this machine"}, "wait": {"6s"}, "retry_after": {"1s"}}
	var urls []string
	for range 2 {
		address := freeAddress(t)
		urls = append(urls, "http://"+address+"/orders?"+options.Encode())
		p, err := webhook.NewPublisher(webhook.PublisherConfig{URL: "http://" + address + "/orders", Format: webhook.CloudEvents})
		if err != nil {
			t.Fatal(err)
		}
		s.to = append(s.to, p)
	}
	return brokersuite.Subscription{
		SourceURL: urls[0], SecondURL: urls[1], Publisher: s, Topic: "orders",
		Left: func(context.Context) (int, error) { return int(s.left.Load()), nil },
	}
}

// freeAddress returns an address that no server uses.
func freeAddress(t testing.TB) string {
	t.Helper()
	port, err := servers.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", port)
}

// A sender stores messages and posts each until it is answered 2xx. It uses its two
// addresses in turn, like a load balancer.
type sender struct {
	to     []*webhook.Publisher
	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup
	count  atomic.Int64
	left   atomic.Int64
}

func (s *sender) MaxSize() int { return s.to[0].MaxSize() }

func (s *sender) Publish(ctx context.Context, ms []*yekbar.Message) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	for _, m := range ms {
		s.left.Add(1)
		s.work.Go(func() { s.post(m) })
	}
	return nil
}

func (s *sender) post(m *yekbar.Message) {
	pause := time.NewTicker(200 * time.Millisecond)
	defer pause.Stop()
	for at := s.count.Add(1); ; at++ {
		if s.to[at%int64(len(s.to))].Publish(s.ctx, []*yekbar.Message{m}) == nil {
			s.left.Add(-1)
			return
		}
		select {
		case <-pause.C: // repeat after any error
		case <-s.ctx.Done():
			return
		}
	}
}

func (s *sender) Close(ctx context.Context) error {
	s.cancel()
	s.work.Wait()
	for _, p := range s.to {
		if err := p.Close(ctx); err != nil {
			return fmt.Errorf("closing a publisher: %w", err)
		}
	}
	return nil
}
