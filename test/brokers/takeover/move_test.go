package takeover

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// fromGuide returns the URL of the guide that has an option, with the names of this test.
func (m *move) fromGuide(option string) string {
	m.Helper()
	guide := must.Get(os.ReadFile("../../../docs/develop/moving-kafka.md"))
	url := regexp.MustCompile(`kafka://HOST[^\s']*` + option + `[^\s']*`).Find(guide)
	if url == nil {
		m.Fatalf("the guide has no URL with %s", option)
	}
	return strings.NewReplacer(
		"HOST", m.address, "orders", m.orders, "billing", m.group, "invoices", m.invoices,
		"start_time=2026-02-03T04:05:06Z", startAt(time.Now().Add(-time.Minute)),
	).Replace(string(url))
}

func (m *move) firstRelease() release {
	return release{source: m.fromGuide("start_time="), takesOver: "sarama consumed this group", publisher: m.fromGuide("partitioner="), invoices: m.invoices}
}

func TestMovingASaramaService(t *testing.T) {
	m, old := newMove(t)

	t.Log("doctor finds the partitioner")
	m.wantOutput("partitioner=sarama", "doctor", "--broker", m.fromGuide("/invoices"))

	t.Log("one start comes too early, and the old service goes on")
	first := m.firstRelease()
	m.wantRefusal(first, "protocol=consumer")
	if saved := must.Get(whole.Backend(m.store).Positions(t.Context(), "billing")); len(saved) > 0 {
		t.Errorf("the early start has stored %v", saved)
	}
	m.awaitMore()

	t.Log("the old service stops, and orders arrive in the quiet partitions")
	old.stop()
	m.order(m.quiet...)
	m.wantRefusal(m.takingOver(""), "start_time=TIME")
	p := m.start(first)
	m.awaitMore()

	t.Log("the next deploy removes TakesOver and start_time")
	usual := release{source: m.url(""), publisher: first.publisher, invoices: m.invoices}
	next := m.start(usual)
	m.awaitMore()
	m.stopCalmly(p)
	m.awaitMore()

	t.Log("the way back")
	m.awaitOvertaking()
	m.stopCalmly(next)
	m.emptyOutbox(first.publisher)
	old = m.startOld()
	m.order(m.quiet...)
	m.awaitMore()

	t.Log("the second move")
	old.stop()
	m.wantRefusal(usual, "TakesOver")
	p = m.start(m.firstRelease())
	m.awaitMore()

	m.finish()
	m.stopCalmly(p)
	must.Succeed(t, m.check(m.booked()))
	must.Succeed(t, m.check(m.invoiced()))
}

func TestMovingInARollingDeploy(t *testing.T) {
	m, old := newMove(t)
	r := release{source: m.fromGuide("protocol=consumer"), takesOver: "sarama consumed this group"}

	var pods []*pod
	for members := int32(2); members <= 3; members++ {
		pods = append(pods, m.start(r))
		await.True(t, patience, "sarama shares the partitions", func() bool { return old.claims.Load() == partitions/members })
		m.awaitMore()
	}
	old.stop()
	m.order(m.quiet...)
	m.awaitMore()

	// The group has changed its protocol. sarama can still have it back.
	for _, p := range pods {
		m.stopCalmly(p)
	}
	m.startOld()
	m.finish()
	must.Succeed(t, m.check(m.booked()))
}

// This is the wrong twin of TestMovingASaramaService.
func TestAMoveWithoutTheGuideIsCaught(t *testing.T) {
	m, old := newMove(t)
	old.stop()
	r := m.firstRelease()
	r.publisher = m.fromGuide("/invoices") + "?partitioner=java"
	m.start(r)
	m.awaitMore()
	m.finish()

	must.Succeed(t, m.check(m.booked()))
	if m.check(m.invoiced()) == nil {
		t.Error("the invoices are in order with the wrong partitioner")
	}
}

// awaitOvertaking returns while the worker has applied a message behind unfinished ones. Kafka's
// offset can't say that, so a stop must not leave it so.
func (m *move) awaitOvertaking() {
	neighbour := m.busy[slices.IndexFunc(m.busy, func(c string) bool { return partitionOf(c) == partitionOf("slow") })]
	m.order(append(slices.Repeat([]string{"slow"}, 20), neighbour)...)
	await.True(m, patience, "the first slow order is booked", func() bool {
		return slices.ContainsFunc(m.booked(), func(o order) bool { return o.Customer == "slow" })
	})
}

// emptyOutbox runs yekbar relay until it has published all invoices.
func (m *move) emptyOutbox(publisher string) {
	relay := subprocess.Launch(m, m.command("relay", "--to", publisher))
	await.True(m, patience, "the relay runs", func() bool { return relay.Output() != "" })
	await.True(m, patience, "the outbox is empty", m.outboxIsEmpty)
	must.Succeed(m, relay.Stop(syscall.SIGINT))
}

func (m *move) outboxIsEmpty() bool {
	stats := must.Get(whole.Backend(m.store).OutboxQueue().Stats(m.Context()))
	return stats.Waiting+stats.Scheduled+stats.Dead == 0
}

// finish ends the traffic, and waits for the last booking and invoice.
func (m *move) finish() {
	m.stopTraffic()
	m.awaitDrained(m.url(""))
	await.True(m, patience, "the outbox is empty", m.outboxIsEmpty)
}
