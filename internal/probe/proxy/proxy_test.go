package proxy

import (
	"net"
	"testing"
)

func TestAProxyKeepsItsPortWhileItRefuses(t *testing.T) {
	proxies := make([]*Proxy, 200)
	for i := range proxies {
		proxies[i] = Start(t, "nats://127.0.0.1:1") // no client comes, so it is never dialled
		if err := proxies[i].Refuse(); err != nil {
			t.Fatal(err)
		}
	}
	for range 400 {
		l, err := net.Listen("tcp4", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
	}
	for _, p := range proxies {
		if err := p.Accept(); err != nil {
			t.Fatal(err)
		}
	}
}
