package adapter_test

import (
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/broker/adapter"
)

func TestEndpoint(t *testing.T) {
	of := func(text string) string {
		address, tlsName, _ := strings.Cut(text, " ")
		return adapter.Endpoint(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address)), tlsName)
	}
	for pair, want := range map[[2]string]bool{
		{"10.0.0.1:1", "10.0.0.1:1"}:                       true,
		{"10.0.0.1:1", "10.0.0.1:2"}:                       false,
		{"10.0.0.1:1 broker", "10.0.0.2:1 broker"}:         false,
		{"192.0.2.1:1", "192.0.2.2:1"}:                     false,
		{"192.0.2.1:1 a.example", "192.0.2.2:1 a.example"}: true,
		{"192.0.2.1:1 a.example", "192.0.2.1:1 b.example"}: false,
	} {
		if same := of(pair[0]) == of(pair[1]); same != want {
			t.Errorf("%q count as one server: %v, want %v", pair, same, want)
		}
	}
	if machine, _ := os.Hostname(); !strings.Contains(of("127.0.0.1:1"), machine) {
		t.Error("the local servers of two machines count as one")
	}
}
