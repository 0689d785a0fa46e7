package mqtt_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func TestMain(m *testing.M) {
	subprocess.Role(billingRole, runBilling)
	os.Exit(brokersuite.Main(m, openURL))
}

// A member is a source whose client ID no other process uses meanwhile.
type member struct {
	broker.Source
	lock *os.File
}

func (m *member) Unwrap() any { return m.Source }

func (m *member) Close(ctx context.Context) error {
	return errors.Join(m.Source.Close(ctx), unlock(m.lock))
}

// unlock frees a client ID at once. Closing the file is not enough: if another test is starting a
// process, that process has a copy of the open file, and the lock lasts until its program runs.
func unlock(lock *os.File) error {
	return errors.Join(syscall.Flock(int(lock.Fd()), syscall.LOCK_UN), lock.Close())
}

// openURL opens a source with the first free client ID of the subscription. An
// orchestrator does the same: it gives each process its own ID, and a new process
// that of one that has ended.
func openURL(ctx context.Context, url string) (broker.Source, error) {
	_, name, _ := strings.Cut(url, "group=")
	for n := 1; n < 10; n++ {
		lock, err := os.Create(filepath.Join(os.TempDir(), fmt.Sprintf("yekbar-%s-%d.lock", name, n)))
		if err != nil {
			return nil, err
		}
		if syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
			_ = lock.Close() // another process uses this ID
			continue
		}
		s, err := mqttbroker.OpenSource(ctx, fmt.Sprintf("%s&client_id=%s-%d", url, name, n))
		if err != nil {
			return nil, errors.Join(err, unlock(lock))
		}
		return &member{s, lock}, nil
	}
	return nil, errors.New("all client IDs are taken")
}

// If the next source took another client ID, the first one's session would stay in the group, and
// would get every second message.
func TestAClosedMemberFreesItsClientID(t *testing.T) {
	t.Parallel()
	s := prepare(t, servers.Mosquitto(t))
	t.Cleanup(func() { closeInTime(t, s.Publisher) })

	open := func() *member {
		source, err := openURL(withTimeout(t), s.SourceURL)
		if err != nil {
			t.Fatal(err)
		}
		return source.(*member)
	}

	// The copy stands for that of a child process.
	first := open()
	inherited, err := syscall.Dup(int(first.lock.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer os.NewFile(uintptr(inherited), "inherited").Close()
	closeInTime(t, first)

	second := open()
	defer closeInTime(t, second)
	if got, want := second.lock.Name(), first.lock.Name(); got != want {
		t.Errorf("the second source has the client ID of %s, want that of %s", got, want)
	}
}

// TestProcesses runs the suite with processes that are killed.
func TestProcesses(t *testing.T) {
	brokersuite.Run(t, brokersuite.Fixture{
		Shared:  servers.Mosquitto,
		Start:   func(t testing.TB) *servers.Server { return servers.StartMosquitto(t, servers.Options{}) },
		Prepare: prepare,
		Lease:   time.Second,
		Ordered: "killed, Mosquitto loses what it had not yet written",
		NoRelay: "nothing replies to a PUBACK",
	})
}

func prepare(t testing.TB, server string) brokersuite.Subscription {
	t.Helper()
	name := servers.UniqueName("orders")
	s := brokersuite.Subscription{
		SourceURL: fmt.Sprintf("%s/%s?reconnect=50ms&session_expiry=1h&group=%s", server, name, name),
		Topic:     name,
	}
	// Subscribe before messages are published: the server drops messages without a
	// subscription.
	first, err := openURL(withTimeout(t), s.SourceURL)
	if err != nil {
		t.Fatal(err)
	}
	closeInTime(t, first)
	p, err := mqttbroker.NewPublisher(withTimeout(t), mqttbroker.PublisherConfig{Connection: connection(server), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	s.Publisher = p
	t.Cleanup(func() {
		locks, err := filepath.Glob(filepath.Join(os.TempDir(), "yekbar-"+name+"-*.lock"))
		for _, l := range locks {
			err = errors.Join(err, os.Remove(l))
		}
		if err != nil {
			t.Error(err)
		}
	})
	return s
}
