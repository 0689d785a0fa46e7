package commands

import (
	"context"
	"net/url"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The broker goes silent after some packets. Kafka's clients pass the proxy by after their first
// requests, so only the start is tested there.
func TestCommandsEndIfTheBrokerGoesSilent(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	o := onPostgreSQL.install(t)
	o.holdOneDeadMessage()
	passedPackets := map[string][]int{"NATS": {0, 2, 4, 6}, "Redis": {0, 3, 6, 9}, "Kafka": {0}}
	start := map[string]string{"NATS": "1", "Redis": "0-1", "Kafka": "0"}

	var cases sync.WaitGroup
	defer cases.Wait()
	for _, kind := range rewindables {
		if passedPackets[kind.name] == nil {
			continue
		}
		subscription := kind.setUp(t, o)
		must.Succeed(t, must.Get(subscription.open(t.Context())).Close(t.Context()))
		must.Succeed(t, subscription.publisher.Close(t.Context()))

		rewind := "rewind inventory --dry-run --reason x --by ada --to " + subscription.topic + "=" + start[kind.name]
		for _, passed := range passedPackets[kind.name] {
			for _, command := range []string{"doctor --consumer inventory", rewind} {
				cases.Go(func() { o.runWithSilentBroker(command, subscription.url, passed) })
			}
		}
	}
}

func (o *installation) runWithSilentBroker(command, brokerURL string, passed int) {
	ctx, cancel := context.WithTimeout(o.t.Context(), 3*time.Minute)
	defer cancel()

	u := must.Get(url.Parse(brokerURL))
	p := proxy.StartTCP(o.t, proxy.TCP{Servers: []string{u.Host}})
	u.Host = p.Address()
	fault := p.Arm(proxy.Fault{Pass: passed, Do: proxy.SilentBefore})
	go func() {
		if fault.Wait(ctx) == nil {
			p.Silence()
		}
	}()

	began := time.Now()
	args := append(strings.Fields(command), "--database", o.url, "--broker", u.String())
	output, err := exec.CommandContext(ctx, o.program, args...).CombinedOutput()
	o.t.Logf("%s, %s, %d packets: %v after %.0f s:\n%s", args[0], u.Scheme, passed, err, time.Since(began).Seconds(), output)
	if ctx.Err() != nil || strings.Contains(string(output), "yekbar: PostgreSQL") {
		o.t.Error("the command hangs, or blames the database")
	}
}
