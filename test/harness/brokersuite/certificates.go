package brokersuite

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A TLSFixture is a subscription on a server that demands a certificate of each client.
// Its functions open a URL with these options of TLS, such as "tls_ca=FILE".
type TLSFixture struct {
	Certificates servers.Certificates
	Topic        string
	Source       func(ctx context.Context, options string) (broker.Source, error)
	Publisher    func(ctx context.Context, options string) (broker.Publisher, error)
}

// RunTLS sends a message with a client certificate, and receives it. With a wrong CA or
// without a certificate, source and publisher must return an error that says so.
func RunTLS(t *testing.T, f TLSFixture) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	publish := func(options string) error {
		p, err := f.Publisher(ctx, options)
		if err != nil {
			return err
		}
		return errors.Join(p.Publish(ctx, []*yekbar.Message{{ID: "m-1", Topic: f.Topic}}), p.Close(ctx))
	}
	c := f.Certificates
	own := "&tls_cert=" + c.Client + "&tls_key=" + c.ClientKey
	source, err := f.Source(ctx, "tls_ca="+c.CA+own)
	if err != nil {
		t.Fatal(err)
	}
	err = publish("tls_ca=" + c.CA + own)
	if err == nil {
		err = acknowledgeOne(ctx, source, "m-1")
	}
	if err := errors.Join(err, source.Close(ctx)); err != nil {
		t.Fatal(err)
	}

	for options, want := range map[string][]string{
		"tls_ca=" + c.OtherCA + own: {"unknown authority", "tls_ca"},
		"tls_ca=" + c.CA:            {"client certificate", "tls_cert"},
	} {
		source, sourceErr := f.Source(ctx, options)
		if sourceErr == nil {
			t.Errorf("with %s, the source was opened; Close returned %v", options, source.Close(ctx))
		}
		for who, err := range map[string]error{"source": sourceErr, "publisher": publish(options)} {
			if text := fmt.Sprint(err); !strings.Contains(text, want[0]) || !strings.Contains(text, want[1]) {
				t.Errorf("the %s returned %q, want %q in it", who, text, want)
			}
		}
	}
}

func acknowledgeOne(ctx context.Context, source broker.Source, id string) error {
	ds, err := source.Receive(ctx, 1)
	if err != nil {
		return err
	}
	m, err := ds[0].Message()
	if err != nil {
		return err
	}
	if m.ID != id {
		return fmt.Errorf("received the message %q, want %q", m.ID, id)
	}
	return ds[0].Ack(ctx)
}
