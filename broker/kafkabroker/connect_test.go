package kafkabroker

import (
	"context"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker/adapter"
)

func TestConnectionsAllowForASlowLink(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	address := listener.Addr().String()

	client, err := connect([]string{address}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	dial := client.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	conn, err := dial(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, ok := conn.(*adapter.Conn); !ok {
		t.Errorf("the client connects with a %T", conn)
	}

	withTLS, err := connect([]string{address}, []kgo.Opt{kgo.DialTLS()})
	if err != nil {
		t.Fatalf("with the library's own option for TLS: %v", err)
	}
	withTLS.Close()
}
