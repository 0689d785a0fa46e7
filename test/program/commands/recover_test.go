package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/release"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

const tillFolder = "test/program/commands/till"

func TestRecoverIsKilledAtEachCommit(t *testing.T) {
	for i, c := range []struct {
		server            databaseServer
		broker            int // in rewindables
		release, sameKeys bool
	}{
		{server: onPostgreSQL},
		{server: onMariaDB, broker: 2, sameKeys: true},
		{server: onPostgreSQL, broker: 1},
		{server: onMariaDB, release: true},
		{server: onPostgreSQL, release: true, sameKeys: true},
	} {
		t.Run(fmt.Sprintf("%s,%s,released=%v", c.server.name, rewindables[c.broker].name, c.release), func(t *testing.T) {
			if i > 0 {
				servers.Long(t)
			}
			t.Parallel()
			o := c.server.install(t)
			s := &till{installation: o, server: c.server, broker: rewindables[c.broker].setUp(t, o), calls: filepath.Join(t.TempDir(), "calls")}
			if s.binary = servers.Build(t, tillFolder); c.release {
				s.buildFrom(release.Commit)
			}
			args := []string{"recover", "--broker", s.broker.url, "--by", "ada", "--reason", "restore", "--workers-stopped", "--wait", "1m"}
			if c.sameKeys { // longer ago than the effect's Repeat
				args = append(args, "--same-keys-since", time.Now().Add(-2*time.Hour).Format(time.RFC3339))
			}
			s.loseAndRecover(args)
		})
	}
}

// A till is an installation in which the program till runs.
type till struct {
	*installation
	server        databaseServer
	broker        rewindable
	binary, calls string
	orders        []string
}

func (s *till) buildFrom(commit string) {
	tree := s.t.TempDir()
	s.binary = filepath.Join(tree, "till")
	c := exec.CommandContext(s.t.Context(), "sh", "-ec", `git archive "$0" | tar -xf - -C "$1"; mkdir -p "$1/$2"; cp "$2"/* "$1/$2"; cd "$1"; go build -ldflags=-w -o till "./$2"`, commit, tree, tillFolder)
	c.Dir, c.Env = filepath.Join("..", "..", ".."), append(os.Environ(), "GOWORK="+filepath.Join(tree, "go.work"))
	if out, err := c.CombinedOutput(); err != nil {
		s.t.Fatalf("build commit %s: %v\n%s", commit, err, out)
	}
}

func (s *till) start() (stop func()) {
	p := subprocess.Launch(s.t, exec.Command(s.binary, s.server.driver, s.server.dsn(s.t, s.url), s.broker.url, s.calls))
	stop = sync.OnceFunc(func() {
		p.CloseInput()
		if err := p.WaitEnd(); err != nil {
			s.t.Error(err)
		}
	})
	s.t.Cleanup(stop)
	return stop
}

// order publishes two orders, and waits until each order so far was charged exactly once.
func (s *till) order() {
	for range 2 {
		id := strconv.Itoa(len(s.orders))
		s.orders = append(s.orders, id)
		must.Succeed(s.t, s.broker.publisher.Publish(s.t.Context(), []*yekbar.Message{{Topic: s.broker.topic, ID: id, Payload: []byte(id)}}))
	}
	await.Success(s.t, func() error {
		text, err := os.ReadFile(s.calls)
		if got := slices.Sorted(strings.FieldsSeq(string(text))); !slices.Equal(got, s.orders) {
			return errors.Join(err, fmt.Errorf("charged %v, want %v", got, s.orders))
		}
		return nil
	})
}

func (s *till) awaitUnknown(n int64) {
	await.Success(s.t, func() error {
		c, err := whole.Backend(s.store).CountHeld(s.t.Context(), "charge")
		if err == nil && (c.Parked > 0 || c.Reasons[yekbar.ReasonUnknown] != n) {
			err = fmt.Errorf("the charges are held as %v, want %d unknown ones", c.Reasons, n)
		}
		return err
	})
}

func (s *till) loseAndRecover(args []string) {
	ctx := s.t.Context()
	source, err := s.broker.open(ctx) // creates the subscription
	must.Succeed(s.t, err)
	must.Succeed(s.t, source.Close(ctx), s.store.Migrate(ctx))
	stop := s.start()
	s.order()
	stop() // saves the positions
	must.Succeed(s.t, whole.SQLOf(s.store).MigrateTo(ctx, 6))
	backup := servers.Dump(s.t, s.url)
	must.Succeed(s.t, s.store.Migrate(ctx))
	stop = s.start()
	s.order()
	stop()
	backup.Restore(s.t, s.url)

	s.killAtEachCommit(args)
	s.call(3, "inventory has messages in its broker", append(args, "--finish", "--wait", "0s")...)
	s.start()
	s.killAtEachCommit(append(args, "--finish"))
	s.awaitUnknown(2)
	s.call(0, "", "effects", "resolve", "charge", "--all", "--done", "--reason", "found by customer")
	s.awaitUnknown(0)
	s.order()
	must.Succeed(s.t, s.broker.publisher.Close(ctx))
}

// killAtEachCommit kills the program at its first COMMIT, then at its second one, and so
// on, until it comes to its end.
func (s *till) killAtEachCommit(args []string) {
	const most = 40
	for n := range int64(most) {
		p, err := proxy.New(s.url)
		must.Succeed(s.t, err)
		ctx, kill := context.WithCancel(s.t.Context())
		var commits atomic.Int64
		p.Watch(func(m proxy.Message) {
			if proxy.Commit(m) && commits.Add(1) > n {
				kill()
			}
		})
		out, err := exec.CommandContext(ctx, s.program, append(args, "--database", p.URL())...).CombinedOutput()
		kill()
		must.Succeed(s.t, p.Close())
		if commits.Load() <= n {
			s.t.Logf("after %d kills:\n%s", n, out)
			if err != nil || n < 2 {
				s.t.Fatalf("want success after several kills; the error is %v", err)
			}
			return
		}
	}
	s.t.Fatalf("no end after %d kills", most)
}

// The broker's position stays at a waiting message, so it is still the saved one.
func TestRecoverBringsBackWhatWasAcknowledgedOutOfOrder(t *testing.T) {
	for _, kind := range rewindables {
		if kind.name == "Kafka" { // it stores only the position
			continue
		}
		for _, command := range [][]string{{"recover"}, {"rewind", "inventory"}} {
			t.Run(kind.name+","+command[0], func(t *testing.T) {
				s, ctx := &till{installation: onPostgreSQL.install(t)}, t.Context()
				must.Succeed(s.t, s.store.Migrate(ctx))
				b := kind.setUp(t, s.installation)
				source, err := b.open(ctx)
				must.Succeed(s.t, err)
				must.Succeed(s.t, whole.Backend(s.store).Register(ctx, storage.Registration{Consumer: "inventory", Subscription: source.Capabilities().Subscription}))
				for _, id := range []string{"waits", "lost"} {
					must.Succeed(s.t, b.publisher.Publish(ctx, []*yekbar.Message{{Topic: b.topic, ID: id, Payload: []byte(id)}}))
				}
				waiting, err := source.Receive(ctx, 1)
				must.Succeed(s.t, err)
				if command[0] == "rewind" || kind.name == "SQL" { // otherwise recover needs no position
					must.Succeed(s.t, whole.Backend(s.store).SavePositions(ctx, "inventory", s.positions(source)))
				}
				takeAll(t, source, 1)
				must.Succeed(s.t, waiting[0].Nack(ctx, 0), source.Close(ctx))
				s.call(0, "waiting", append(command, "--broker", b.url, "--reason", "restore", "--workers-stopped")...)
				source, err = b.open(ctx)
				must.Succeed(s.t, err)
				if got := takeAll(t, source, 2); !strings.Contains(got, "lost") {
					t.Errorf("delivered %s", got)
				}
				must.Succeed(s.t, source.Close(ctx), b.publisher.Close(ctx))
			})
		}
	}
}

// killedJetStream ends a rewind after it has deleted the consumer.
type killedJetStream struct{ jetstream.JetStream }

func (k killedJetStream) CreateConsumer(ctx context.Context, stream string, c jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	if c.Durable == "inventory" {
		return nil, errors.New("killed")
	}
	return k.JetStream.CreateConsumer(ctx, stream, c)
}

func TestRecoverCompletesARewindOfJetStream(t *testing.T) {
	s, ctx := &till{installation: onPostgreSQL.install(t)}, t.Context()
	b := rewindables[0].setUp(t, s.installation)
	source, err := b.open(ctx)
	must.Succeed(s.t, err, s.store.Migrate(ctx))
	must.Succeed(s.t, b.publisher.Publish(ctx, []*yekbar.Message{{Topic: b.topic, ID: "1", Payload: []byte("kept")}, {Topic: b.topic, ID: "2", Payload: []byte("lost")}}))
	takeAll(t, source, 2)
	saved := map[string]string{b.topic: "2"}
	must.Succeed(s.t, source.Close(ctx), whole.Backend(s.store).SavePositions(ctx, "inventory", saved))

	nc, err := natsbroker.Connect(servers.NATS(t))
	must.Succeed(s.t, err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	must.Succeed(s.t, err)
	killed, err := natsbroker.NewSource(ctx, killedJetStream{js}, natsbroker.SourceConfig{Stream: b.topic, Durable: "inventory"})
	must.Succeed(s.t, err)
	if killed.Rewind(ctx, saved) == nil {
		t.Fatal("the rewind was not interrupted")
	}
	must.Succeed(s.t, killed.Close(ctx))

	s.call(0, "--finish", "recover", "--broker", "inventory="+b.url, "--reason", "restore")
	source, err = b.open(ctx)
	must.Succeed(s.t, err)
	got := takeAll(t, source, 1)
	stream, err := js.Stream(ctx, b.topic)
	must.Succeed(s.t, err, source.Close(ctx))
	if consumers := stream.CachedInfo().State.Consumers; got != "lost" || consumers != 1 {
		t.Errorf("delivered %q, want the lost one; %d consumers, want 1", got, consumers)
	}
}

func TestPauseAllTakesTheLanesFromRelays(t *testing.T) {
	for _, server := range []databaseServer{onPostgreSQL, onMariaDB} {
		t.Run(server.name, func(t *testing.T) {
			o := server.install(t)
			wantLanes := func(n int) {
				t.Helper()
				if got, err := whole.Backend(o.store).OutboxQueue().Lease(t.Context(), "relay", nil, time.Hour); err != nil || len(got.Lanes) != n {
					t.Errorf("the relay has %d lanes, want %d: %v", len(got.Lanes), n, err)
				}
			}
			o.call(0, "", "migrate")
			wantLanes(outboxtable.Lanes)
			o.call(0, "paused", "pause", "--all", "--reason", "copy")
			wantLanes(0)
			o.call(0, "ended", "resume", "--all", "--reason", "copy")
			wantLanes(outboxtable.Lanes)
		})
	}
}
