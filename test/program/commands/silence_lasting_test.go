package commands

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/freeport"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func TestTheRelayAndTheConsoleOutlastASilentDatabase(t *testing.T) {
	servers.Long(t)
	t.Parallel()

	var cases sync.WaitGroup
	defer cases.Wait()
	for _, server := range []databaseServer{onPostgreSQL, onMariaDB} {
		cases.Go(func() { t.Run(server.name, func(t *testing.T) { server.install(t).outlastSilence() }) })
	}
}

func (o *installation) outlastSilence() {
	t := o.t
	o.holdOneDeadMessage()
	p := proxy.Start(t, o.url)
	silentBroker := proxy.Start(t, servers.NATS(t))
	silentBroker.Silence()

	var received sync.Map
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { received.Store(r.Header.Get("Ce-Id"), true) }))
	defer receiver.Close()
	box := must.Get(outbox.New(o.store, outbox.Config{Source: "/shop"}))
	relays := func(id string) {
		must.Succeed(t, o.store.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			return box.Add(ctx, tx, &yekbar.Message{ID: id, Topic: "orders", Type: "placed"})
		}))
		await.True(t, 2*time.Minute, "the message "+id, func() bool {
			_, ok := received.Load(id)
			return ok
		})
	}

	port := must.Get(freeport.Take("127.0.0.1"))
	t.Cleanup(func() { must.Succeed(t, freeport.Release(port)) })
	console := fmt.Sprint("127.0.0.1:", port)
	stopRelay := o.keepRunning("relay", "--database", p.URL(), "--to", receiver.URL+"/?format=cloudevents")
	stopConsole := o.keepRunning("console", "--database", p.URL(), "--broker", silentBroker.URL()+"/orders/inventory",
		"--listen", console, "--user-header", "X-User", "--trusted-proxy", "127.0.0.1", "--see-data", "ada")
	relays("before")
	awaitPage(t, console+"/checks?wait=yes", silentBroker.Address())

	p.Silence()
	awaitPage(t, console, "The database did not answer in time")
	wait.For(t.Context(), 45*time.Second) // other commands would have given up by now
	p.Speak()
	back := time.Now()
	awaitPage(t, console, "inventory")
	t.Logf("the console works after %.0f s", time.Since(back).Seconds())
	relays("after")
	t.Logf("the relay works after %.0f s", time.Since(back).Seconds())

	p.Silence()
	awaitPage(t, console, "The database did not answer in time")
	stopRelay()
	stopConsole()
}

// keepRunning starts a command. stop sends it Ctrl-C, and waits for its end.
func (o *installation) keepRunning(args ...string) (stop func()) {
	p := subprocess.Launch(o.t, exec.Command(o.program, args...))
	return func() {
		began := time.Now()
		err := p.Stop(syscall.SIGINT)
		o.t.Logf("yekbar %s has ended %.0f s after Ctrl-C", args[0], time.Since(began).Seconds())
		if status := p.ExitCode(); status != 0 && status != 130 {
			o.t.Errorf("yekbar %s: %v", args[0], err)
		}
	}
}

// awaitPage waits until a page of the console has a text.
func awaitPage(t *testing.T, address, text string) {
	t.Helper()
	await.True(t, 2*time.Minute, "a page with "+text, func() bool {
		r := must.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address, nil))
		r.Header.Set("X-User", "ada")
		response, err := (&http.Client{Timeout: time.Minute}).Do(r)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return strings.Contains(string(must.Get(io.ReadAll(response.Body))), text)
	})
}
