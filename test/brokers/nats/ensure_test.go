package nats

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestEnsureCreatesTheStream(t *testing.T) {
	t.Parallel()
	ctx, server := t.Context(), servers.StartNATS(t, servers.Options{}).URL()
	open := func(options, want string) {
		s, err := natsbroker.OpenSource(ctx, server+"/ORDERS/inventory?ensure=true"+options)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(s.Keeps(ctx))
			_ = s.Close(ctx)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", options, got, want)
		}
	}
	open("&subjects=orders.placed", "stream_subjects=")
	open("&stream_subjects=orders.>&stream_replicas=3", "replicas")
	var processes sync.WaitGroup
	for range 8 {
		processes.Go(func() { open("&stream_subjects=orders.>&stream_max_age=1h", time.Hour.String()) })
	}
	processes.Wait()
	open("&stream_subjects=orders.placed&stream_max_age=5m", time.Hour.String())
	open("&stream_subjects=returns.>", `without "returns.>"`)

	if _, err := natsbroker.OpenPublisher(ctx, server+"?ensure=true&stream_subjects=stock.>"); !strings.Contains(fmt.Sprint(err), "/STREAM?") {
		t.Errorf("a publisher without a stream's name: %v", err)
	}
	p, err := natsbroker.OpenPublisher(ctx, server+"/STOCK?ensure=true&stream_subjects=stock.>")
	if err == nil {
		err = p.Publish(ctx, []*yekbar.Message{{ID: "1", Topic: "stock.taken"}})
		_ = p.Close(ctx)
	}
	if err != nil {
		t.Error(err)
	}
}
