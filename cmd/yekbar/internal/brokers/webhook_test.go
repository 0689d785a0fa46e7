package brokers

import (
	"net"
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

// The port of a worker is closed before it starts, and after each kill.
func TestNobodyElseGetsThePortOfAWebhookWorker(t *testing.T) {
	u, err := brokerurl.Parse("http://127.0.0.1", "http")
	if err != nil {
		t.Fatal(err)
	}
	q, err := makeWebhookQueue(t.Context(), u, Run{Name: "ports", Workers: 100})
	if err != nil {
		t.Fatal(err)
	}
	for range 2000 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
		if slices.Contains(q.Targets, l.Addr().String()) {
			t.Fatalf("another listener got %v, the address of a worker", l.Addr())
		}
	}
}
