package kafkabroker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

// TestCredentialsAreReadForEachConnection changes the file between two connections.
func TestCredentialsAreReadForEachConnection(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "password")
	write := func(password string) {
		if err := os.WriteFile(file, []byte(password), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("first")
	u, err := brokerurl.Parse("kafkas://ada@127.0.0.1:1/orders/inventory?sasl=plain&password_file="+file, "kafkas")
	if err != nil {
		t.Fatal(err)
	}
	_, options, err := ClientOptions(u)
	if err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	mechanisms, ok := client.OptValue(kgo.SASL).([]sasl.Mechanism)
	if !ok || len(mechanisms) != 1 {
		t.Fatalf("the mechanisms are %v", mechanisms)
	}
	for _, password := range []string{"first", "second"} {
		write(password)
		_, said, err := mechanisms[0].Authenticate(t.Context(), "127.0.0.1")
		if err != nil || !strings.HasSuffix(string(said), "ada\x00"+password) {
			t.Errorf("with %q in the file, the client sends %q, %v", password, said, err)
		}
	}
}

func TestOpenRefusesBadURLs(t *testing.T) {
	t.Parallel()
	const secret = "pa55word"
	for _, test := range []struct{ url, want string }{
		{"amqp://h/orders/inventory", "kafka://"},
		{"kafka://h/orders", "GROUP"},
		{"kafka:///orders/inventory", "names no host"},
		{"kafka://h/orders/inventory?sart=latest", "did you mean start"},
		{"kafka://h/orders/inventory?start_time=2026-02-03", "2026-02-03T04:05:06Z"},
		{"kafka://h/orders/inventory?start_time=2999-02-03T04:05:06Z", "in the future"},
		{"kafka://h/orders/inventory?start_time=2026-02-03T04:05:06Z&start=latest", "only one"},
		{"kafka://h/orders/inventory?start_time=2026-02-03T04:05:06Z&protocol=share", "for a consumer group"},
		{"kafka://h/orders/inventory?start=soonest", "earliest"},
		{"kafka://h/orders/inventory?partitions=3", "ensure=true"},
		{"kafka://h/orders/inventory?sasl=plain", "sasl"},
		{"kafka://h/orders/inventory?drain=2m&rebalance=1m", "Drain"},
		{"kafka://h/orders/inventory?tls_ca=x", "TLS"},
		{"kafka://h/orders/inventory?lock=30s", "protocol=share"},
		{"kafka://h/orders/inventory?protocol=share&session=30s", "consumer group"},
		{"kafka://h/orders/inventory?protocol=share&start=none", "ShareConfig.Start"},
		{"kafka://h/orders/inventory?protocol=share&deliveries=1", "ShareConfig.Deliveries"},
		{"kafka://ada:" + secret + "@h/orders/inventory?sasl=plain", "kafkas://"},
		{"kafka://ada:" + secret + "@h/orders/inventory?max_ahead=many", "max_ahead"},
	} {
		_, err := OpenSource(t.Context(), test.url)
		if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), secret) {
			t.Errorf("%s: %v; want %q in it, and no secret", test.url, err, test.want)
		}
	}
	for _, test := range []struct{ url, want string }{
		{"kafka://h/orders/inventory", "TOPICS"},
		{"kafka://h?compression=zip", "snappy"},
		{"kafka://h?timeout=1ms", "Timeout"},
		{"kafka://h?group=x", "unknown option group"},
	} {
		if _, err := OpenPublisher(t.Context(), test.url); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v; want %q in it", test.url, err, test.want)
		}
	}
}

func TestClosedPortIsAnOutage(t *testing.T) {
	t.Parallel()
	if _, err := OpenSource(t.Context(), "kafka://ada:pa55word@127.0.0.1:1/orders/inventory"); !errors.Is(err, broker.ErrOutage) || strings.Contains(err.Error(), "pa55word") {
		t.Errorf("OpenSource returned %v, want an outage without a secret", err)
	}
}
