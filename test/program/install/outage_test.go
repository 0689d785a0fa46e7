package install

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// cutOff returns a server's URL through a proxy that is down.
func (s *shop) cutOff(server string) (*proxy.Proxy, string) {
	u, err := url.Parse(server)
	s.ok(err)
	way := proxy.StartTCP(s.t, proxy.TCP{Servers: []string{u.Host}})
	way.Down()
	u.Host = way.Address()
	return way, u.String()
}

func (s *shop) awaitProbe(address string, status int, text string) {
	s.t.Helper()
	await.Success(s.t, func() error {
		answer, err := (&http.Client{Timeout: time.Minute}).Get("http://" + address)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		if answer.StatusCode != status || !strings.Contains(string(body), text) {
			return fmt.Errorf("%s answers %d %s, want %d %s", address, answer.StatusCode, body, status, text)
		}
		return err
	})
}

// firstOutage is how long the database is down when a shop starts.
const firstOutage = 3 * time.Second

func TestExampleStartsInAnOutage(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s, admin := exampleShop(t), withFreePorts(t, "127.0.0.1:0")
	database, databaseURL := s.cutOff(s.database)
	nats, natsURL := s.cutOff(strings.TrimSuffix(s.broker, "/ORDERS/inventory"))
	s.env = append(s.env, "DATABASE_URL="+databaseURL, "NATS_URL="+natsURL, "ADMIN_LISTEN="+admin)
	defer time.AfterFunc(firstOutage, database.Up).Stop()
	s.launch()
	s.awaitProbe(admin+"/readyz", 200, "")
	s.order("abc")
	s.awaitProbe(admin+"/healthz", 503, "since the start")
	nats.Up()
	s.wantBooks(3, 3)
	s.awaitProbe(admin+"/healthz", 200, "")
}

func TestTutorialStartsInAnOutage(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for name, build := range map[string]func(*testing.T, ...edit) *shop{"PostgreSQL": tutorialOnPostgreSQL, "MariaDB": tutorialOnMariaDB} {
		t.Run(name, func(t *testing.T) {
			s := build(t)
			server, err := url.Parse(s.database)
			s.ok(err)
			database, _ := s.cutOff(s.database)
			s.run("shop", "touch none_test.go") // build deletes the tests
			s.build([]edit{{"main.go", server.Host, database.Address()}})
			defer time.AfterFunc(firstOutage, database.Up).Stop()
			s.launch()
			s.order("a")
			s.wantBooks(1, 1)
		})
	}
}

func TestRelayStartsInAnOutage(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s, probes, program := newShop(t), withFreePorts(t, "127.0.0.1:0"), servers.Build(t, "cmd/yekbar")
	s.driver, s.dsn = "pgx", servers.PostgreSQL(t)
	s.ok(exec.Command(program, "migrate", "--database", s.dsn).Run())
	s.execute("SELECT yekbar.outbox_add('orders', 'ada', '{}', '{}')")
	database, databaseURL := s.cutOff(s.dsn)
	nats, natsURL := s.cutOff(servers.StartNATS(t, servers.Options{}).URL() + "/ORDERS?ensure=true&stream_subjects=orders")

	stranger, err := url.Parse(s.dsn)
	s.ok(err)
	stranger.User = url.UserPassword("nobody", "wrong")
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	refused := exec.CommandContext(ctx, program, "relay", "--wait", "--database", stranger.String(), "--to", natsURL)
	if output, err := refused.CombinedOutput(); refused.ProcessState.ExitCode() != 4 {
		t.Fatalf("with a wrong password: %v\n%s", err, output)
	}

	relay := subprocess.Launch(t, exec.CommandContext(ctx, program, "relay", "--wait", "--probes", probes, "--database", databaseURL, "--to", natsURL))
	s.awaitProbe(probes+"/livez", 200, "")
	s.awaitProbe(probes+"/readyz", 503, "have not passed")
	database.Up()
	s.awaitProbe(probes+"/readyz", 503, "since the start")
	nats.Up()
	s.await("SELECT count(*) FROM yekbar.outbox_messages", 0)
	s.awaitProbe(probes+"/readyz", 200, "")
	s.awaitProbe(probes+"/healthz", 200, "")
	database.Down()
	s.awaitProbe(probes+"/healthz", 503, "database")
	database.Up()
	s.awaitProbe(probes+"/healthz", 200, "")
	s.ok(relay.Terminate())
}
