package nats

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const (
	walletLease = 3 * time.Second
	// walletRound is the number of bookings for one fault. Each fault comes after a quarter of them.
	walletRound = 1000
)

// during sends a round of bookings, causes a fault while they are booked, and waits for the rest.
// Some bookings fail once, so that their accounts wait behind parked messages.
func (w *wallet) during(fault func()) {
	w.t.Helper()
	before := len(w.sent)
	w.send(walletRound, func(b *booking) { b.Fails = b.Number%97 == 0 })
	w.awaitBooked(before + walletRound/4)
	fault()
	w.awaitBooked(len(w.sent))
}

func (w *wallet) killOwner() { must.Succeed(w.t, w.owner().Kill()) }

// freezeOwner stops the owner until another replica has taken over. Then the former owner goes on
// with the messages that it had.
func (w *wallet) freezeOwner() {
	frozen, pin := w.owner(), w.sub.pinID(w.t)
	frozen.Signal(syscall.SIGSTOP)
	w.send(walletAccounts, nil)
	w.await("another owner", func() bool { return !slices.Contains([]string{pin, ""}, w.sub.pinID(w.t)) })
	frozen.Signal(syscall.SIGCONT)
}

// deploy replaces one replica after the other.
func (w *wallet) deploy() {
	for i, old := range w.replicas {
		w.start(i)
		must.Succeed(w.t, old.Terminate())
	}
}

func TestAWalletKeepsItsOrderThroughAKill(t *testing.T) {
	t.Parallel()
	w := newWallet(t, newSingleActive(t, servers.NATS(t), walletLease))
	w.startAll()
	w.during(w.killOwner)
	w.finish()
}

// The wrong twin: the checks must notice that a shared consumer breaks the order of the same wallet.
func TestAWalletOnASharedConsumerLosesItsOrder(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	w := newWallet(t, newSubscription(t, servers.NATS(t), walletLease))
	w.config.TrustsOrder = true
	w.startAll()
	w.during(w.killOwner)
	w.checkBalances()
	if w.late() == 0 {
		t.Error("no booking was late")
	}
}

func TestAWalletOnACluster(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	cluster := startCluster(t)
	w := newWallet(t, cluster.subscribe(t, natsbroker.SourceConfig{AckWait: walletLease, SingleActive: true}))
	w.config.Timeout = 10 * time.Second
	w.startAll()

	w.during(w.killOwner)
	w.during(w.killOwner)
	w.during(w.freezeOwner)
	w.during(w.deploy)
	w.during(func() { w.sub.changeLeader(t) })

	leader := cluster.byName[w.sub.leader(t)]
	w.during(func() { must.Succeed(t, leader.Kill()) })
	must.Succeed(t, leader.Restart())

	// One message kills each process that handles it. It must become the only dead letter.
	processes := len(w.started)
	killer := len(w.sent) + 100
	w.send(400, func(b *booking) { b.Kills = b.Number == killer })
	w.awaitBooked(len(w.sent) - 1)
	w.await("the dead letter", func() bool { return len(w.held()) > 0 })
	if held := w.held(); len(held) != 1 || held[0].Reason != yekbar.ReasonCrash || held[0].Message.ID != fmt.Sprint(killer) {
		t.Errorf("%d messages are held, and the first is %+v", len(held), held[0])
	}
	t.Logf("the message has killed %d processes", len(w.started)-processes)

	w.finish("the broker is unavailable", "the message was set aside as dead")
}

func (w *wallet) held() (all []*yekbar.HeldMessage) {
	for h, err := range pgxstore.New(w.pool, pgxstore.Config{}).Held(w.t.Context(), yekbar.HeldFilter{}) {
		must.Succeed(w.t, err)
		all = append(all, h)
	}
	return all
}

// finish stops the wallet and checks it. expected has parts of the warnings that have a cause.
func (w *wallet) finish(expected ...string) {
	w.t.Helper()
	w.await("all acknowledgements", func() bool {
		c, err := w.sub.js.Consumer(w.t.Context(), w.sub.config.Stream, w.sub.config.Durable)
		return err == nil && c.CachedInfo().NumAckPending == 0 && c.CachedInfo().NumPending == 0
	})
	w.stopAll()

	w.checkBalances()
	if late := w.late(); late > 0 {
		w.t.Errorf("%d bookings were made after a later one of their account", late)
	}

	expected = append(expected, "as told", "the process has stood still")
	for _, r := range w.started {
		for _, line := range r.Lines() {
			hasCause := slices.ContainsFunc(expected, func(part string) bool { return strings.Contains(line, part) })
			if !hasCause && line != "running" {
				w.t.Errorf("%s has logged %s", r.name, line)
			}
		}
	}

	// The doctor knows of losses and restores that any replica has reported.
	for _, f := range doctor.Examine(w.t.Context(), doctor.Patient{Store: pgxstore.New(w.pool, pgxstore.Config{})}) {
		isAboutTheTestServer := strings.Contains(f.Text, "fsync is off")
		if f.Level == doctor.Problem && !isAboutTheTestServer {
			w.t.Errorf("the doctor finds: %s", f.Text)
		}
	}
}
