package takeover

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// commit sets the group's offset in the first partition, as another program or a person does.
func (s *KafkaSite) commit(offset int64) { s.commitIn(0, offset, -1) }

func (s *KafkaSite) commitIn(partition int32, offset int64, epoch int32) {
	offsets := kadm.Offsets{}
	offsets.AddOffset(s.Orders, partition, offset, epoch)
	await.Success(s, func() error { return s.Admin.CommitAllOffsets(s.Context(), s.Group, offsets) })
}

// expire leaves the broker as it is when offsets.retention.minutes has passed.
func (s *KafkaSite) expire() {
	await.Success(s, func() error {
		_, err := s.Admin.DeleteGroup(s.Context(), s.Group)
		return err
	})
}

// moved returns a site whose old service has handled five orders, and the new one three.
func moved(t *testing.T) *KafkaSite {
	t.Parallel()
	s := NewKafkaSite(t, 1)
	s.Send(0, 8, 0)
	s.commit(5)
	s.runUntil(s.TakingOver(""), 3)
	return s
}

func TestAGroupWithoutOffsetsGoesOnFromItsPositions(t *testing.T) {
	s := moved(t)
	for _, start := range []string{"", "start=latest", StartAt(time.Now())} {
		s.expire()
		s.Send(0, 2, time.Hour)
		s.runUntil(s.plain(start), s.bookings()+2)
	}

	s.expire()
	s.WantRefusal(s.plain("start=none"), "start once with start=earliest")
}

func TestPositionsAreNotForANewTopic(t *testing.T) {
	servers.Long(t)
	s := moved(t)
	s.expire()
	must.Get(s.Admin.DeleteTopic(t.Context(), s.Orders))
	s.Create(s.Orders, 1)
	s.connect()
	s.Send(0, 10, 0)
	s.runUntil(s.plain(""), 13)
}

func TestANewGroupStillStartsWhereItsURLSays(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := NewKafkaSite(t, 1)
	s.Send(0, 3, 0)
	s.runUntil(s.plain(""), 3)

	s.Send(0, 4, 0)
	s.Group += "-2"
	must.Succeed(t, whole.Backend(s.Store).ConfirmSubscription(t.Context(), "billing", "kafka "+s.Orders+"/"+s.Group, yekbar.Actor{Name: "ada", Reason: "skip the backlog"}))
	s.runUntil(s.plain("start=latest"), 3)
}

func TestAPersonChoosesWhereQuietPartitionsStart(t *testing.T) {
	t.Parallel()
	// The old service has handled two orders of partition 0. Since it stopped, one order has
	// arrived in each partition.
	prepare := func(t *testing.T, skipped int) *KafkaSite {
		t.Parallel()
		s := NewKafkaSite(t, 2)
		s.Send(1, skipped, 24*time.Hour)
		s.Send(0, 2, time.Hour)
		s.commit(2)
		s.Send(0, 1, 0)
		s.Send(1, 1, 0)
		return s
	}

	t.Run("by a time", func(t *testing.T) {
		s := prepare(t, 4)
		for _, start := range []string{"", "start=latest", "start=none"} {
			s.WantRefusal(s.TakingOver(start), "no offset in "+s.Orders+"/1")
		}
		s.WantRefusal(s.TakingOver(StartAt(time.Now().Add(time.Hour))), "time zone")
		s.runUntil(s.TakingOver(StartAt(time.Now().Add(-time.Hour))), 2)
		s.Send(1, 1, 0)
		s.runUntil(s.plain(""), 3)
	})
	t.Run("which outlasts a reset", func(t *testing.T) {
		servers.Long(t)
		s := prepare(t, 4)
		s.runUntil(s.TakingOver(StartAt(time.Now().Add(-time.Hour))), 2)
		s.commitIn(1, 0, -1)
		s.wantRewind("moved forward from 0 to 5", s.URL(""))
		s.runUntil(s.plain(""), 2)

		source := must.Get(kafkabroker.OpenSource(t.Context(), s.URL(""))).(*kafkabroker.Source)
		defer brokersuite.CloseSource(t, source)
		if own := must.Get(source.OwnFrom(t.Context())); own[s.Orders+"/1"] != "4" {
			t.Errorf("the broker has forgotten the start: %v", own)
		}
	})
	t.Run("or applies them all", func(t *testing.T) {
		servers.Long(t)
		s := prepare(t, 4)
		s.runUntil(s.TakingOver("start=earliest"), 6)
	})
	t.Run("but not if nothing was skipped", func(t *testing.T) {
		s := prepare(t, 0)
		s.runUntil(s.TakingOver(""), 2)
	})
	t.Run("nor for a partition that is added later", func(t *testing.T) {
		servers.Long(t)
		s := moved(t)
		must.Get(s.Admin.UpdatePartitions(t.Context(), 2, s.Orders))
		s.Create(s.Orders, 2) // waits until the broker knows them
		s.connect()
		s.Send(1, 2, 24*time.Hour)
		s.runUntil(s.TakingOver("start=latest"), 5)
	})
}

// After the way back, the database has positions from which the old service has gone on.
func TestOffsetsOfAnotherProgramAreNoRestore(t *testing.T) {
	servers.Long(t)
	s := moved(t)
	s.Send(0, 6, 0)
	s.commit(12)

	s.WantRefusal(s.plain(""), "a person or another program has set")
	if all, _, err := settings.Read(t.Context(), whole.Backend(s.Store)); err != nil || !all["billing"].LostAt.IsZero() {
		t.Fatalf("the refusal has raised the alarm, or: %v", err)
	}
	s.wantRewind("Nothing was changed", s.URL(""))
	s.wantRewind("may have no claims before "+s.Orders+"/0=12", s.URL(""), "--to", s.Orders+"/0=10", "--dry-run")
	recovery := []string{"recover", "--broker", s.URL(""), "--reason", "a test", "--dry-run"}
	s.WantOutput("would take effect again", recovery...)
	s.WantOutput("may have no claims before", append(recovery, "--to", "billing:"+s.Orders+"/0=10")...)

	s.runUntil(s.TakingOver(""), 5)
	s.wantRewind("took its subscription over at "+s.Orders+"/0=12", s.URL(""), "--to", s.Orders+"/0=8")
	s.wantRewind("rewound from 14 to 12", s.URL(""), "--to", s.Orders+"/0=12")
	s.runUntil(s.plain(""), 5)
}

// The backup is from just before a second move, so its positions are those of the first one.
func TestARestoreGoesBackOnlyToTheTakeover(t *testing.T) {
	servers.Long(t)
	s := moved(t)
	saved := must.Get(whole.Backend(s.Store).Positions(t.Context(), "billing"))
	s.Send(0, 6, 0)
	s.commit(12)
	s.runUntil(s.TakingOver(""), 5)

	must.Get(s.Pool.Exec(t.Context(), `DELETE FROM bookings WHERE number > 12;
		DELETE FROM yekbar.processed_messages WHERE message_id IN ('13', '14');
		UPDATE yekbar.consumers SET settings = NULL`))
	must.Succeed(t, whole.Backend(s.Store).SavePositions(t.Context(), "billing", saved))

	to := "billing:" + s.Orders + "/0=12"
	s.WantRefusal(s.TakingOver(""), to)
	s.WantOutput("they stay lost", "recover", "--broker", s.URL(""), "--to", to, "--reason", "a test", "--dry-run")
	s.WantOutput("rewound from 14 to 12", "recover", "--broker", s.URL(""), "--to", to, "--reason", "a test", "--workers-stopped")
	s.runUntil(s.plain(""), 5)
}

// sarama commits each offset with the leader's epoch of the commit that it has found.
func TestAnOldEpochOfAnotherProgramIsNoTruncation(t *testing.T) {
	servers.Long(t)
	server := servers.StartKafka(t, servers.Options{})
	s := newKafkaSiteOn(t, server.URL(), 1)
	s.Send(0, 3, 0)
	must.Succeed(t, server.Stop())
	must.Succeed(t, server.Restart()) // begins a new epoch
	s.Send(0, 5, 0)
	s.commitIn(0, 6, 0)
	s.runUntil(s.TakingOver(""), 2)
}

func TestATakeoverAfterTheEndOfTheLogIsRefused(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := NewKafkaSite(t, 1)
	s.Send(0, 5, 0)
	s.commit(7)
	s.WantRefusal(s.TakingOver(""), "ends at 5")
	s.commit(4)
	s.runUntil(s.TakingOver(""), 1)
}

func TestABackupFromBeforeTheMoveIsNoTakeover(t *testing.T) {
	servers.Long(t)
	s := moved(t)
	s.Site = newSite(t, s.open)
	s.WantRefusal(s.plain(""), "a worker of Yekbar has acknowledged")
	s.WantOutput(s.Orders+"/0=5", "recover", "--broker", s.URL(""), "--reason", "a test", "--dry-run")

	s.WantRefusal(s.TakingOver(""), "a worker of Yekbar has acknowledged")
	s.wantRewind("rewound from 8 to 5", s.URL(""), "--to", s.Orders+"/0=5", "--apply-again")
	s.runUntil(s.plain(""), 3)
}
