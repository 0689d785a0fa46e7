package recovery_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// This file has the tests in which a message runs a second time. They follow no transcript.

// noPage returns a page without commands, whose terminal has the program yekbar.
func noPage(t *testing.T) *manual.Page {
	terminal := manual.NewTerminal(t)
	terminal.AddToPath(servers.Build(t, "cmd/yekbar"))
	return &manual.Page{Terminal: terminal}
}

// This is the wrong twin of the consumer that only copies.
func TestTheOldHandlerUnderANewNameChargesAgain(t *testing.T) {
	t.Parallel()
	i := newIncident(t, noPage(t))
	stop := i.Start(i.newService("inventory"))
	i.send("order-1", tea(2))
	i.AwaitNumber(teaInStock, 98)
	stop()

	i.open = func(app *service.Service[pgx.Tx]) broker.Source {
		return service.OpenSource(t.Context(), app, natsbroker.OpenSource, i.NATS.URL()+"/ORDERS/inventory-2?ensure=true")
	}

	// The worker takes that for a rename, until a person says otherwise.
	if err := i.newService("inventory-2").Run(t.Context()); !strings.Contains(fmt.Sprint(err), "seems to replace") {
		t.Fatalf("Run returned %v", err)
	}
	i.page.Must("yekbar consumers confirm inventory-2 --identity --reason 'a repair'")
	i.Start(i.newService("inventory-2"))
	i.AwaitNumber(teaInStock, 96)
	i.wantCharged(t, i.Shop, "order-1 order-1")
	i.wantOutbox(2, 2)
}

func TestOnlyTheNewestVersionRunsAgain(t *testing.T) {
	t.Parallel()
	const applied = `SELECT count(*) FROM yekbar.processed_messages WHERE consumer_name = 'inventory' AND state = 'applied'`
	i := newIncident(t, noPage(t))
	i.config.Entity = yekbar.EntityFromJSON("sku", "units")
	i.Start(i.newService("inventory"))
	i.send("old", tea(1))
	i.AwaitNumber(teaInStock, 99)
	i.send("new", tea(10))
	i.AwaitNumber(teaInStock, 89)

	i.page.Must("yekbar claims forget inventory old --reason test")
	i.page.Must("yekbar claims forget inventory new --reason test")
	i.send("old", tea(1))
	i.send("new", tea(10))
	i.AwaitNumber(applied, 2)
	i.AwaitNumber(teaInStock, 79)
	i.wantCharged(t, i.Shop, "new old")
}

// commandOfTheRunbook returns a block of shell commands from the runbook on repairs. A test that
// opened that page would have to follow its whole transcript.
func commandOfTheRunbook(t *testing.T, begins string) string {
	t.Helper()
	const name = "docs/runbooks/run-again.md"
	text := must.Get(os.ReadFile(filepath.Join(servers.Repository(t), name)))

	_, rest, found := strings.Cut(string(text), "```sh\n"+begins)
	if !found {
		t.Fatalf("%s has no block that begins with %q", name, begins)
	}
	arguments, _, _ := strings.Cut(rest, "```")
	return begins + arguments
}

// The rewind also delivers the messages that keep their claims, which must change nothing.
func TestOnlyAForgottenMessageRunsAgainAfterARewind(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	i := newIncident(t, noPage(t))
	stop := i.Start(i.newService("inventory"))
	i.send("order-2", tea(2))
	i.send("order-3", tea(3))
	i.AwaitNumber(teaInStock, 95)
	i.wantCharged(t, i.Shop, "order-2 order-3")
	stop()

	i.page.Must(commandOfTheRunbook(t, "yekbar claims forget"))
	i.page.Must(commandOfTheRunbook(t, "yekbar rewind"))
	i.send("order-4", tea(20))
	stop = i.Start(i.newService("inventory"))
	i.AwaitNumber(teaInStock, 72)
	i.wantCharged(t, i.Shop, "order-2 order-3 order-4")
	stop()
	i.AwaitNumber(teaInStock, 72)
	i.wantOutbox(4, 3)
}

func TestAForgottenMessageCantChangeItsCharge(t *testing.T) {
	t.Parallel()
	i := newIncident(t, noPage(t))
	app, source := i.Service()
	charges := app.Effect("charge-card", i.charge, nil)
	handle := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		return charges.Plan(ctx, tx, &yekbar.Message{Payload: m.Payload})
	}
	app.Consume("inventory", source, handle, worker.Config{MaxAttempts: 1})
	i.Start(app)
	i.send("order-1", "900")
	awaitSavedPosition(i.Shop, 2)

	i.page.Must("yekbar claims forget inventory order-1 --reason test")
	i.send("order-1", "450")
	i.AwaitNumber(deadLetters, 1)
	i.wantCharged(t, i.Shop, "900")
}
