package takeover

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/losses"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// These tests move a group to a copy of its topic. The copy has the same name and another ID, and
// so has a topic that was created again. So one broker is enough to imitate the move.

// unclear is in the refusal of a topic that may be new, or a copy.
const unclear = "may be a copy from another cluster, or a new topic"

// offset returns the group's commit in the first partition. Its At is 0 if there is none.
func (s *kafkaSite) offset() kadm.Offset {
	offsets, _ := s.admin.FetchOffsets(s.Context(), s.group) // a new cluster has no coordinator yet
	found, _ := offsets.Lookup(s.orders, 0)
	return found.Offset
}

// mirrored returns the commit that MirrorMaker makes of the group's: see TestAMoveWithMirrorMaker.
func (s *kafkaSite) mirrored(translated int64) kadm.Offset {
	return kadm.Offset{Topic: s.orders, At: translated, LeaderEpoch: -1, Metadata: s.offset().Metadata}
}

// createAgain deletes the group and the topic, and creates an empty topic with the same name.
func (s *kafkaSite) createAgain(partitions int) {
	s.expire()
	must.Get(s.admin.DeleteTopic(s.Context(), s.orders))
	s.create(s.orders, partitions)
	s.connect()
}

// replaceTopic replaces the topic by one with the orders from first to last, and sets the group's
// commits.
func (s *kafkaSite) replaceTopic(first, last int, commits ...kadm.Offset) {
	s.createAgain(1)

	s.sent = first - 1
	s.send(0, last-s.sent, 0)
	if len(commits) > 0 {
		await.Success(s, func() error {
			return s.admin.CommitAllOffsets(s.Context(), s.group, kadm.OffsetsList(commits).Offsets())
		})
	}
}

// wantNoAlarm looks for the alarms of a loss and of a restore.
func (s *kafkaSite) wantNoAlarm() {
	s.Helper()
	backend := whole.Backend(s.store)
	if lost := must.Get(losses.Add(s.Context(), backend, nil)); len(lost) > 0 {
		s.Errorf("messages count as lost: %+v", lost)
	}
	if all, _, err := backend.ReadSettings(s.Context()); err != nil || !all["billing"].LostAt.IsZero() {
		s.Errorf("the database counts as restored, or: %v", err)
	}
}

// noteBacklog stores the bookmark of a worker that has stopped while the offsets 8 and 9 waited.
func (s *kafkaSite) noteBacklog() {
	_, id, _ := strings.Cut(s.offset().Metadata, " of ")
	waiting := fmt.Sprintf(`; waiting %q %q "8" "10"`, s.orders+"/0", id)
	must.Succeed(s, whole.Backend(s.store).ChangeSettings(s.Context(), "billing", func(all *settings.Settings, _ time.Time) {
		all.Bookmark += waiting
	}))
}

func TestAGroupGoesOnInACopyOfItsTopic(t *testing.T) {
	t.Parallel()
	// The group is at 8. MirrorMaker rounds offsets down, and has been seen to make 1 of 120.
	for _, translated := range []int64{8, 1} {
		t.Run(fmt.Sprint("at offset ", translated), func(t *testing.T) {
			s := moved(t)
			s.noteBacklog()
			s.replaceTopic(1, 10, s.mirrored(translated))
			s.runUntil(s.plain(""), 5)
			s.wantNoAlarm()
		})
	}
}

// The old service has handled the orders 1 to 5, and the new one 6 to 8.
func TestCopiesAndNewTopics(t *testing.T) {
	servers.Long(t)
	t.Parallel()

	// The two cures of the refusal. Each topic has two orders that nobody has handled.
	asCopy := func(s *kafkaSite, offset int64) {
		s.wantRefusal(s.plain(""), unclear)
		s.wantRefusal(s.takingOver("start=earliest"), unclear)
		s.commit(offset)
		s.runUntil(s.takingOver(""), s.bookings()+2)
	}
	asNew := func(s *kafkaSite, orders int) {
		s.wantRefusal(s.takingOver(""), unclear)
		s.commit(0)
		s.runUntil(s.plain(""), s.bookings()+orders)
	}

	for name, move := range map[string]func(*kafkaSite){
		"the copy begins later, so its offsets are lower": func(s *kafkaSite) {
			s.replaceTopic(5, 10, s.mirrored(4))
			s.runUntil(s.plain("start=none"), 5)
		},
		"the copied offset lags": func(s *kafkaSite) {
			s.replaceTopic(1, 10, s.mirrored(6))
			s.runUntil(s.plain("start=latest"), 5)
		},
		"the copy begins later, and the offset lags behind the takeover": func(s *kafkaSite) {
			s.replaceTopic(2, 10, s.mirrored(1))
			asCopy(s, 7)
		},
		"the offset is copied with its epoch": func(s *kafkaSite) {
			s.replaceTopic(1, 10, s.offset())
			asCopy(s, 8)
		},
		"the offset is not copied": func(s *kafkaSite) {
			s.replaceTopic(1, 10)
			asCopy(s, 8)
		},
		"an earlier release has not noted the takeover": func(s *kafkaSite) {
			copied := s.mirrored(8)
			copied.Metadata = strings.Replace(copied.Metadata, " from 5", "", 1)
			s.replaceTopic(1, 10, copied)
			s.runUntil(s.plain(""), 5)
		},
		"the old cluster has no topic IDs, and the offset lags": func(s *kafkaSite) {
			copied := s.mirrored(1)
			copied.Metadata = "yekbar clean from 5"
			s.replaceTopic(1, 10, copied)
			s.runUntil(s.plain(""), 5)
		},
		"the database is behind the copied offset": func(s *kafkaSite) {
			s.replaceTopic(1, 10, s.mirrored(10))
			asCopy(s, 8)
		},
		"a new topic gets a late commit": func(s *kafkaSite) {
			s.replaceTopic(11, 20, s.offset())
			s.runUntil(s.plain(""), 13)
		},
		"a new topic gets a late first commit, which has no epoch": func(s *kafkaSite) {
			s.replaceTopic(11, 20, s.mirrored(5))
			asNew(s, 10)
		},
		"a new topic is shorter than that commit": func(s *kafkaSite) {
			s.replaceTopic(11, 14, s.mirrored(5))
			s.runUntil(s.plain(""), 7)
		},
		"a new topic begins with resent orders": func(s *kafkaSite) {
			s.replaceTopic(6, 20, s.offset())
			s.runUntil(s.plain(""), 15)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := moved(t)
			move(s)
			s.send(0, 1, 0)
			s.runUntil(s.plain(""), s.bookings()+1)
			s.wantNoAlarm()
		})
	}
}

// Each partition has its own past: the old service has handled some of the first, none of the
// second, and the third is empty.
func TestTwoWorkersGoOnInACopyWithSeveralPartitions(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := newKafkaSite(t, 3)
	sendOrders := func() {
		s.sent = 0
		s.send(0, 8, 0)
		s.send(1, 4, 0)
	}
	sendOrders()
	for partition, offset := range []int64{5, 0, 0} {
		s.commitIn(int32(partition), offset, -1)
	}
	s.runUntil(s.takingOver(""), 7)

	copied := must.Get(s.admin.FetchOffsets(t.Context(), s.group)).Offsets()
	for partition, offset := range copied[s.orders] {
		offset.At, offset.LeaderEpoch = min(offset.At, 1), -1
		copied[s.orders][partition] = offset
	}
	s.createAgain(3)
	sendOrders()
	await.Success(s, func() error { return s.admin.CommitAllOffsets(t.Context(), s.group, copied) })

	for partition := range int32(3) {
		s.send(partition, 2, 0)
	}
	other := s.start(s.plain(""))
	s.runUntil(s.plain(""), 13)
	s.stopCalmly(other)
	s.wantNoAlarm()
}

// A position of the old cluster must not lead to the start of the copy, which has the old service's orders.
func TestARecoveryGoesBackOnlyToTheMove(t *testing.T) {
	servers.Long(t)
	s := moved(t)
	backup := must.Get(whole.Backend(s.store).Positions(t.Context(), "billing"))
	s.replaceTopic(1, 10, s.mirrored(8))
	s.wantRewind(unclear, s.url(""), "--to", s.orders+"/0=7")
	s.runUntil(s.plain(""), 5)

	must.Get(s.pool.Exec(t.Context(), `DELETE FROM bookings WHERE number > 8;
		DELETE FROM yekbar.processed_messages WHERE message_id IN ('9', '10')`))
	must.Succeed(t, whole.Backend(s.store).SavePositions(t.Context(), "billing", backup))
	s.wantRefusal(s.plain(""), "the database is behind the broker")
	s.wantOutput("a copy in another cluster", "recover", "--broker", s.url(""), "--reason", "a test", "--workers-stopped")
	if at := s.offset().At; at != 8 {
		t.Errorf("the group is rewound to %d, want 8", at)
	}
}

// mirrorRecipe returns the manual's settings for MirrorMaker, with the site's names.
func (s *kafkaSite) mirrorRecipe() map[string]string {
	page := string(must.Get(os.ReadFile("../../../docs/brokers/kafka-to-another-cluster.md")))
	_, recipe, _ := strings.Cut(page, "it needs these settings:\n\n")
	recipe, _, _ = strings.Cut(recipe, "\n\n")

	settings := map[string]string{}
	for line := range strings.Lines(recipe) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " = ")
		settings[name] = value
	}
	settings["old->new.topics"] = s.orders
	settings["old->new.groups"] = s.group
	return settings
}

// abortAnOrder sends an order in a transaction, and aborts that.
func (s *kafkaSite) abortAnOrder() {
	client := must.Get(kgo.NewClient(kgo.SeedBrokers(s.address), kgo.TransactionalID(s.group), kgo.DisableClientMetrics()))
	defer client.Close()

	value := must.Get(json.Marshal(order{"aborted", "ada", 1}))
	must.Succeed(s, client.BeginTransaction())
	must.Succeed(s, client.ProduceSync(s.Context(), &kgo.Record{Topic: s.orders, Value: value}).FirstErr())
	must.Succeed(s, client.EndTransaction(s.Context(), kgo.TryAbort))
}

// TestAMoveWithMirrorMaker follows the steps of docs/brokers/kafka-to-another-cluster.md.
func TestAMoveWithMirrorMaker(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	from, to := servers.Kafka(t), servers.StartKafka(t, servers.Options{Steady: true}).URL()
	s := newKafkaSiteOn(t, from, 1)
	s.send(0, 120, 0)
	s.commit(100)
	s.runUntil(s.takingOver(""), 20)
	s.abortAnOrder()
	s.send(0, 10, 0)
	original, want := s.offset(), s.mirrored(120)

	mirror := servers.StartMirrorMaker(t, from, to, s.mirrorRecipe())
	s.address = strings.TrimPrefix(to, "kafka://")
	s.connect()
	await.True(t, 3*patience, "the copy of the messages and the offset", func() bool {
		ends, _ := s.admin.ListEndOffsets(t.Context(), s.orders) // the topic may not exist yet
		return ends[s.orders][0].Offset >= 130 && s.offset().At > 0
	})
	must.Succeed(t, mirror.Stop())

	if end := must.Get(s.admin.ListEndOffsets(t.Context(), s.orders))[s.orders][0].Offset; end != 130 {
		t.Fatalf("the copy has %d messages, want the 130 that were not aborted", end)
	}

	// The translated offset may be lower than the exact one.
	got := s.offset()
	t.Logf("MirrorMaker has copied %+v as %+v", original, got)
	if got.At > want.At || got.LeaderEpoch != want.LeaderEpoch || got.Metadata != want.Metadata {
		t.Errorf("MirrorMaker has committed %+v, but the other tests imitate it with %+v", got, want)
	}

	s.runUntil(s.plain(""), 30)
	s.wantNoAlarm()
}
