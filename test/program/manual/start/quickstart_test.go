// Package start_test follows the first pages of the manual.
package start_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

func TestQuickstart(t *testing.T) {
	t.Parallel()
	servers.Slot(t)
	page := manual.Open(t, "docs/start/quickstart.md")
	page.AddToPath(servers.Psql(t))
	folder := page.Dir

	// The reader has no servers yet.
	page.Dir = servers.Repository(t)
	page.Setenv("GOBIN", t.TempDir())
	page.Setenv("MAKEFLAGS", "--no-print-directory")
	page.Setenv("YEKBAR_TEST_POSTGRES", "")
	page.Setenv("YEKBAR_TEST_NATS", "")
	page.Run("go install")
	services := page.Start("make services")
	defer services.Signal(syscall.SIGINT) //nolint:errcheck // make fails after Ctrl-C

	page.Dir = folder
	page.Setenv("GOWORK", "off")
	page.Replace("../yekbar", "'"+servers.Repository(t)+"'")
	for line := range strings.Lines(services.String()) {
		if strings.HasPrefix(line, "export ") {
			page.Must(line)
		}
	}
	page.Run("export DATABASE_URL")
	page.Run("export YEKBAR_DATABASE")
	page.Run("psql")
	page.Run("psql")

	if err := os.WriteFile(filepath.Join(folder, "main.go"), []byte(page.Block("go", "package main")), 0o600); err != nil {
		t.Fatal(err)
	}
	page.Run("cp")
	page.Run("go mod init")
	page.Run("go mod edit")
	page.PinPgx()
	page.Run("go mod tidy")
	page.Must("go build ./...") // compiling may take longer than Start waits
	consumer := page.Start("go run .")

	page.Run("go run ./send")
	page.Run("go run ./send")
	awaitAcknowledged(t, page, 2)
	page.Run("psql")
	page.Run("yekbar find")

	_ = consumer.Signal(syscall.SIGINT) // go run may fail after Ctrl-C, although its program doesn't
	await.True(t, time.Minute, "the consumer has stopped", func() bool {
		return strings.Contains(consumer.String(), "applied=1 duplicates=1")
	})
}

// awaitAcknowledged waits until the consumer has acknowledged n messages. A reader is never faster.
func awaitAcknowledged(t *testing.T, page *manual.Page, n uint64) {
	conn := must.Get(nats.Connect(page.Must(`printf %s "$NATS_URL"`)))
	defer conn.Close()
	consumer := must.Get(must.Get(jetstream.New(conn)).Consumer(t.Context(), "ORDERS", "inventory"))

	await.True(t, time.Minute, "all messages are acknowledged", func() bool {
		return must.Get(consumer.Info(t.Context())).AckFloor.Stream == n
	})
}
