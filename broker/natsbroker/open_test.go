package natsbroker

import (
	"errors"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

func TestOpenRefusesBadURLs(t *testing.T) {
	for raw, wants := range map[string][]string{
		"redis://h/x":     {"nats://"},
		"nats://":         {"names no host", "STREAM/DURABLE"},
		"nats://h/ORDERS": {"STREAM/DURABLE"},
		"nats://s3cr3t@h/a/b/c?x=1&max_deliver=-1&ack_wait=1s": {"STREAM/DURABLE", "unknown option x", "max_deliver", "ensure=true"},
		"nats://ada:s3cr3t@h/a/b?token=s3cr3t":                 {"use one of"},
		"nats://h/a/b?verbatim_from=2026-02-03T04:05:06Z":      {"VerbatimFrom is set without Verbatim"},
		"nats://h/a/b?verbatim=true&verbatim_from=today":       {"verbatim_from", "a time such as"},
		"nats://h/a/b?stream_subjects=a.>":                     {"stream_subjects", "ensure=true"},
		"nats://h/a/b?ensure=true&stream_max_age=1h":           {"stream_max_age", "stream_subjects"},
		"nats://h/a/b?nkey_file=/nowhere":                      {"/nowhere"},
		"nats://h/a/b?handshake_first=true":                    {"handshake_first", "scheme tls"},
		"nats://h/a/b?tls_ca=/nowhere":                         {"does not encrypt"},
		"nats://ada:s3cr3t@127.0.0.1:1/a/b":                    {"can't connect", "127.0.0.1:1"},
	} {
		_, err := OpenSource(t.Context(), raw)
		for _, want := range wants {
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cr3t") {
				t.Errorf("%s: %v, want %q and no secret", raw, err, want)
			}
		}
	}
	_, err := OpenPublisher(t.Context(), "nats://h/a/b?x=1&window=no")
	var all *brokerurl.Error
	if !errors.As(err, &all) || len(all.Problems) != 3 {
		t.Error(err)
	}
}

func TestSourceConfigValidate(t *testing.T) {
	err := SourceConfig{AckWait: -1}.Validate()
	for _, field := range []string{"Stream", "Durable", "AckWait"} {
		if err == nil || !strings.Contains(err.Error(), "SourceConfig."+field) {
			t.Errorf("Validate does not name %s: %v", field, err)
		}
	}
}
