package redis_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// add adds entries with the IDs first-0 to last-0.
func (s *subscription) add(t testing.TB, first, last int) {
	t.Helper()
	for i := first; i <= last; i++ {
		do(t, s.client, "XADD", s.config.Stream, fmt.Sprint(i, "-0"), "data", "x")
	}
}

func (s *subscription) trimTo(t testing.TB, length int) {
	t.Helper()
	do(t, s.client, "XTRIM", s.config.Stream, "MAXLEN", length)
}

// afterTenEntries returns a lab whose worker has handled the entries up to 10-0, and has ended.
func afterTenEntries(t *testing.T, url string) (*subscription, *brokersuite.LossLab) {
	t.Helper()
	s := newSubscription(t, url, time.Minute)
	lab := brokersuite.NewLossLab(t, s.source)
	s.add(t, 1, 10)
	lab.Handle(10)
	return s, lab
}

func TestALossOutlastsItsWorkers(t *testing.T) {
	t.Parallel()
	s, lab := afterTenEntries(t, servers.Redis(t))
	s.add(t, 11, 60)
	s.trimTo(t, 0)
	lab.EndBeforeStoring()
	lab.Start()
	lab.Want("from 10-1 to just before 60-1")

	// The same gap now ends at the next entry.
	lab.Stop()
	s.add(t, 61, 65)
	lab.Handle(5)
	lab.Want("from 10-1 to just before 60-1")
}

func TestTrimmingInABacklogIsFound(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.Redis(t), time.Minute)
	if !counts(t, s.client) {
		t.Skip("Redis 6.2 doesn't count entries")
	}
	source := s.source(t)
	kept := brokersuite.WatchLosses(t, source)

	s.add(t, 1, 30)
	brokersuite.Receive(t, source, 5)
	s.trimTo(t, 25)
	brokersuite.Receive(t, source, 5)
	s.trimTo(t, 10)
	brokersuite.Receive(t, source, 5)
	s.trimTo(t, 5)
	brokersuite.Receive(t, source, 2)
	s.trimTo(t, 2)
	brokersuite.Receive(t, source, 2)
	kept("10-1 21-0", "27-1 29-0")
}

func TestRecoverNamesTrimmedEntries(t *testing.T) {
	servers.Long(t)
	s, lab := afterTenEntries(t, servers.Redis(t))
	recoverWithout := lab.Backup()
	s.add(t, 11, 70)
	lab.Handle(60)

	s.trimTo(t, 65)
	recoverWithout()
	s.trimTo(t, 30)
	recoverWithout("from 10-1 to just before 41-0")
	lab.Handle(30)
	if counts(t, s.client) {
		lab.Want("from 10-1 to just before 41-0")
	}
}

// After a restart, Redis 7.0 has too low a count of the entries that a group has read.
func TestHarmlessGapsRaiseNoAlarm(t *testing.T) {
	servers.Long(t)
	s, lab := afterTenEntries(t, servers.Redis(t))
	if counts(t, s.client) {
		do(t, s.client, "XGROUP", "SETID", s.config.Stream, s.config.Group, "10-0", "ENTRIESREAD", 2)
	}
	for _, first := range []int{11, 16} {
		s.trimTo(t, 0)
		s.add(t, first, first+4)
		lab.Handle(5)
		lab.Want()
	}

	must.Succeed(t, s.recreate(t.Context()))
	s.add(t, 31, 35)
	lab.Handle(5)
	lab.Want()
}

func TestABacklogEndsInTraffic(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.Redis(t), time.Minute)
	brokersuite.CheckBacklog(t, s.source(t), func() { s.publish(t, 1) })
}

// The server's count falls back in a backlog, as after a restart of Redis 7.0.
func TestAnExactTrimInABacklogRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.Redis(t), time.Minute)
	if !counts(t, s.client) {
		t.Skip("Redis 6.2 doesn't count entries")
	}
	source := s.source(t)
	kept := brokersuite.WatchLosses(t, source)
	s.add(t, 1, 30)
	brokersuite.Ack(t, brokersuite.Receive(t, source, 10)...)
	source.LossBookmark(t.Context())

	do(t, s.client, "XGROUP", "SETID", s.config.Stream, s.config.Group, "10-0", "ENTRIESREAD", 2)
	s.trimTo(t, 20)
	brokersuite.Receive(t, source, 5)
	s.trimTo(t, 15)
	brokersuite.Receive(t, source, 5)
	kept()

	s.trimTo(t, 9)
	brokersuite.Receive(t, source, 1)
	kept("20-1 22-0")
}
