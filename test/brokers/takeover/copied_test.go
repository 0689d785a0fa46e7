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
func (s *KafkaSite) offset() kadm.Offset {
	offsets, _ := s.Admin.FetchOffsets(s.Context(), s.Group) // a new cluster has no coordinator yet
	found, _ := offsets.Lookup(s.Orders, 0)
	return found.Offset
}

// mirrored returns the commit that MirrorMaker makes of the group's: see TestAMoveWithMirrorMaker.
func (s *KafkaSite) mirrored(translated int64) kadm.Offset {
	return kadm.Offset{Topic: s.Orders, At: translated, LeaderEpoch: -1, Metadata: s.offset().Metadata}
}

// createAgain deletes the group and the topic, and creates an empty topic with the same name.
func (s *KafkaSite) createAgain(partitions int) {
	s.expire()
	must.Get(s.Admin.DeleteTopic(s.Context(), s.Orders))
	s.Create(s.Orders, partitions)
	s.connect()
}

// replaceTopic replaces the topic by one with the orders from first to last, and sets the group's
// commits.
func (s *KafkaSite) replaceTopic(first, last int, commits ...kadm.Offset) {
	s.createAgain(1)

	s.sent = first - 1
	s.Send(0, last-s.sent, 0)
	if len(commits) > 0 {
		await.Success(s, func() error {
			return s.Admin.CommitAllOffsets(s.Context(), s.Group, kadm.OffsetsList(commits).Offsets())
		})
	}
}

// wantNoAlarm looks for the alarms of a loss and of a restore.
func (s *KafkaSite) wantNoAlarm() {
	s.Helper()
	backend := whole.Backend(s.Store)
	if lost := must.Get(losses.Add(s.Context(), backend, nil)); len(lost) > 0 {
		s.Errorf("messages count as lost: %+v", lost)
	}
	if all, _, err := backend.ReadSettings(s.Context()); err != nil || !all["billing"].LostAt.IsZero() {
		s.Errorf("the database counts as restored, or: %v", err)
	}
}

// noteBacklog stores the bookmark of a worker that has stopped while the offsets 8 and 9 waited.
func (s *KafkaSite) noteBacklog() {
	_, id, _ := strings.Cut(s.offset().Metadata, " of ")
	waiting := fmt.Sprintf(`; waiting %q %q "8" "10"`, s.Orders+"/0", id)
	must.Succeed(s, whole.Backend(s.Store).ChangeSettings(s.Context(), "billing", func(all *settings.Settings, _ time.Time) {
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
	asCopy := func(s *KafkaSite, offset int64) {
		s.WantRefusal(s.plain(""), unclear)
		s.WantRefusal(s.TakingOver("start=earliest"), unclear)
		s.commit(offset)
		s.runUntil(s.TakingOver(""), s.bookings()+2)
	}
	asNew := func(s *KafkaSite, orders int) {
		s.WantRefusal(s.TakingOver(""), unclear)
		s.commit(0)
		s.runUntil(s.plain(""), s.bookings()+orders)
	}

	for name, move := range map[string]func(*KafkaSite){
		"the copy begins later, so its offsets are lower": func(s *KafkaSite) {
			s.replaceTopic(5, 10, s.mirrored(4))
			s.runUntil(s.plain("start=none"), 5)
		},
		"the copied offset lags": func(s *KafkaSite) {
			s.replaceTopic(1, 10, s.mirrored(6))
			s.runUntil(s.plain("start=latest"), 5)
		},
		"the copy begins later, and the offset lags behind the takeover": func(s *KafkaSite) {
			s.replaceTopic(2, 10, s.mirrored(1))
			asCopy(s, 7)
		},
		"the offset is copied with its epoch": func(s *KafkaSite) {
			s.replaceTopic(1, 10, s.offset())
			asCopy(s, 8)
		},
		"the offset is not copied": func(s *KafkaSite) {
			s.replaceTopic(1, 10)
			asCopy(s, 8)
		},
		"an earlier release has not noted the takeover": func(s *KafkaSite) {
			copied := s.mirrored(8)
			copied.Metadata = strings.Replace(copied.Metadata, " from 5", "", 1)
			s.replaceTopic(1, 10, copied)
			s.runUntil(s.plain(""), 5)
		},
		"the old cluster has no topic IDs, and the offset lags": func(s *KafkaSite) {
			copied := s.mirrored(1)
			copied.Metadata = "yekbar clean from 5"
			s.replaceTopic(1, 10, copied)
			s.runUntil(s.plain(""), 5)
		},
		"the database is behind the copied offset": func(s *KafkaSite) {
			s.replaceTopic(1, 10, s.mirrored(10))
			asCopy(s, 8)
		},
		"a new topic gets a late commit": func(s *KafkaSite) {
			s.replaceTopic(11, 20, s.offset())
			s.runUntil(s.plain(""), 13)
		},
		"a new topic gets a late first commit, which has no epoch": func(s *KafkaSite) {
			s.replaceTopic(11, 20, s.mirrored(5))
			asNew(s, 10)
		},
		"a new topic is shorter than that commit": func(s *KafkaSite) {
			s.replaceTopic(11, 14, s.mirrored(5))
			s.runUntil(s.plain(""), 7)
		},
		"a new topic begins with resent orders": func(s *KafkaSite) {
			s.replaceTopic(6, 20, s.offset())
			s.runUntil(s.plain(""), 15)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := moved(t)
			move(s)
			s.Send(0, 1, 0)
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
	s := NewKafkaSite(t, 3)
	sendOrders := func() {
		s.sent = 0
		s.Send(0, 8, 0)
		s.Send(1, 4, 0)
	}
	sendOrders()
	for partition, offset := range []int64{5, 0, 0} {
		s.commitIn(int32(partition), offset, -1)
	}
	s.runUntil(s.TakingOver(""), 7)

	copied := must.Get(s.Admin.FetchOffsets(t.Context(), s.Group)).Offsets()
	for partition, offset := range copied[s.Orders] {
		offset.At, offset.LeaderEpoch = min(offset.At, 1), -1
		copied[s.Orders][partition] = offset
	}
	s.createAgain(3)
	sendOrders()
	await.Success(s, func() error { return s.Admin.CommitAllOffsets(t.Context(), s.Group, copied) })

	for partition := range int32(3) {
		s.Send(partition, 2, 0)
	}
	other := s.Start(s.plain(""))
	s.runUntil(s.plain(""), 13)
	s.StopCalmly(other)
	s.wantNoAlarm()
}

// A position of the old cluster must not lead to the start of the copy, which has the old service's orders.
func TestARecoveryGoesBackOnlyToTheMove(t *testing.T) {
	servers.Long(t)
	s := moved(t)
	backup := must.Get(whole.Backend(s.Store).Positions(t.Context(), "billing"))
	s.replaceTopic(1, 10, s.mirrored(8))
	s.wantRewind(unclear, s.URL(""), "--to", s.Orders+"/0=7")
	s.runUntil(s.plain(""), 5)

	must.Get(s.Pool.Exec(t.Context(), `DELETE FROM bookings WHERE number > 8;
		DELETE FROM yekbar.processed_messages WHERE message_id IN ('9', '10')`))
	must.Succeed(t, whole.Backend(s.Store).SavePositions(t.Context(), "billing", backup))
	s.WantRefusal(s.plain(""), "the database is behind the broker")
	s.WantOutput("a copy in another cluster", "recover", "--broker", s.URL(""), "--reason", "a test", "--workers-stopped")
	if at := s.offset().At; at != 8 {
		t.Errorf("the group is rewound to %d, want 8", at)
	}
}

// mirrorRecipe returns the manual's settings for MirrorMaker, with the site's names.
func (s *KafkaSite) mirrorRecipe() map[string]string {
	page := string(must.Get(os.ReadFile("../../../docs/brokers/kafka-to-another-cluster.md")))
	_, recipe, _ := strings.Cut(page, "it needs these settings:\n\n")
	recipe, _, _ = strings.Cut(recipe, "\n\n")

	settings := map[string]string{}
	for line := range strings.Lines(recipe) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " = ")
		settings[name] = value
	}
	settings["old->new.topics"] = s.Orders
	settings["old->new.groups"] = s.Group
	return settings
}

// abortAnOrder sends an order in a transaction, and aborts that.
func (s *KafkaSite) abortAnOrder() {
	client := must.Get(kgo.NewClient(kgo.SeedBrokers(s.Address), kgo.TransactionalID(s.Group), kgo.DisableClientMetrics()))
	defer client.Close()

	value := must.Get(json.Marshal(Order{"aborted", "ada", 1}))
	must.Succeed(s, client.BeginTransaction())
	must.Succeed(s, client.ProduceSync(s.Context(), &kgo.Record{Topic: s.Orders, Value: value}).FirstErr())
	must.Succeed(s, client.EndTransaction(s.Context(), kgo.TryAbort))
}

// TestAMoveWithMirrorMaker follows the steps of docs/brokers/kafka-to-another-cluster.md.
func TestAMoveWithMirrorMaker(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	from, to := servers.Kafka(t), servers.StartKafka(t, servers.Options{Steady: true}).URL()
	s := newKafkaSiteOn(t, from, 1)
	s.Send(0, 120, 0)
	s.commit(100)
	s.runUntil(s.TakingOver(""), 20)
	s.abortAnOrder()
	s.Send(0, 10, 0)
	original, want := s.offset(), s.mirrored(120)

	mirror := servers.StartMirrorMaker(t, from, to, s.mirrorRecipe())
	s.Address = strings.TrimPrefix(to, "kafka://")
	s.connect()
	await.True(t, 3*Patience, "the copy of the messages and the offset", func() bool {
		ends, _ := s.Admin.ListEndOffsets(t.Context(), s.Orders) // the topic may not exist yet
		return ends[s.Orders][0].Offset >= 130 && s.offset().At > 0
	})
	must.Succeed(t, mirror.Stop())

	if end := must.Get(s.Admin.ListEndOffsets(t.Context(), s.Orders))[s.Orders][0].Offset; end != 130 {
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
