package redisbroker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

func TestValidate(t *testing.T) {
	err := SourceConfig{Lease: time.Millisecond, Start: "yesterday", RemoveConsumers: -1}.Validate()
	for _, field := range []string{"Stream", "Group", "Lease", "Start", "RemoveConsumers"} {
		if err == nil || !strings.Contains(err.Error(), "SourceConfig."+field) {
			t.Errorf("%s is not reported: %v", field, err)
		}
	}
	err = PublisherConfig{MaxLen: -1, MaxSize: -1}.Validate()
	for _, field := range []string{"MaxLen", "MaxSize"} {
		if err == nil || !strings.Contains(err.Error(), "PublisherConfig."+field) {
			t.Errorf("%s is not reported: %v", field, err)
		}
	}
	if err := (SourceConfig{Stream: "orders", Group: "inventory", Start: "$"}).Validate(); err != nil {
		t.Error(err)
	}
}

func TestOpenRefusesBadURLs(t *testing.T) {
	word := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(word, []byte("sesame\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, raw := range []string{
		"nats://127.0.0.1/orders/inventory",
		"redis:///orders/inventory",
		"redis://127.0.0.1",
		"redis://127.0.0.1/orders",
		"redis://127.0.0.1/orders/inventory/more",
		"redis://127.0.0.1,127.0.0.2/orders/inventory",
		"redis://:sesame@127.0.0.1/orders/inventory?leese=30s",
		"redis://:sesame@127.0.0.1/orders/inventory?lease=soon",
		"redis://:sesame@127.0.0.1/orders/inventory?lease=1ms",
		"redis://:sesame@127.0.0.1/orders/inventory?start=0",
		"redis://:sesame@127.0.0.1/orders/inventory?tls_ca=ca.pem",
		"redis://:sesame@127.0.0.1/orders/inventory?password_file=" + word,
		"redis://:sesame@127.0.0.1/orders/inventory?max_len=5",
	} {
		s, err := OpenSource(t.Context(), raw)
		if err == nil || s != nil || errors.Is(err, broker.ErrOutage) || strings.Contains(err.Error(), "sesame") {
			t.Errorf("OpenSource(%s) returned %v, %v, want an error without the password that is no outage", raw, s, err)
		}
	}
	for _, raw := range []string{"redis://:sesame@127.0.0.1?lease=30s", "redis://:sesame@127.0.0.1?max_len=many", "http://127.0.0.1"} {
		p, err := OpenPublisher(t.Context(), raw)
		if err == nil || p != nil || errors.Is(err, broker.ErrOutage) || strings.Contains(err.Error(), "sesame") {
			t.Errorf("OpenPublisher(%s) returned %v, %v, want an error without the password that is no outage", raw, p, err)
		}
	}
}

func TestADatabaseInThePathIsExplained(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/2", "/2/orders/inventory"} {
		if _, err := OpenSource(t.Context(), "redis://127.0.0.1:1"+path); err == nil || !strings.Contains(err.Error(), "?db=2") {
			t.Errorf("%s: %v", path, err)
		}
	}

	for rest, refused := range map[string]bool{
		"/2?": true, "/2/?": true, "/2/orders/inventory?": true,
		"?": false, "/0?": false, "/2?db=2&": false, "/orders?": false, "/2/inventory?": false,
	} {
		p, err := OpenPublisher(t.Context(), "redis://127.0.0.1:1"+rest+"max_size=1MiB") // so it doesn't connect
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "the option db=2") {
			t.Errorf("%s: error %v; want a refusal that names the option: %v", rest, err, refused)
		}
		if err != nil {
			continue
		}
		if err := p.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
