package takeover

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A kafkaSite has a topic of orders, and a group that reads it.
type kafkaSite struct {
	*site
	address, orders, group string

	client *kgo.Client
	admin  *kadm.Client
	sent   int
}

func newKafkaSite(t *testing.T, partitions int) *kafkaSite {
	return newKafkaSiteOn(t, servers.Kafka(t), partitions)
}

func newKafkaSiteOn(t *testing.T, server string, partitions int) *kafkaSite {
	s := &kafkaSite{site: newSite(t, kafkabroker.OpenSource), address: strings.TrimPrefix(server, "kafka://")}
	s.orders, s.group = servers.UniqueName("orders"), servers.UniqueName("billing")
	s.create(s.orders, partitions)
	s.connect()
	return s
}

func (s *kafkaSite) create(topic string, partitions int) {
	await.Success(s, func() error {
		return kafkabroker.EnsureTopics(s.Context(), kafkabroker.TopicConfig{Brokers: []string{s.address}, Topics: []string{topic}, Partitions: partitions})
	})
}

// connect makes a new client, which knows the topic as it is now.
func (s *kafkaSite) connect() {
	s.client = must.Get(kgo.NewClient(kgo.SeedBrokers(s.address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableClientMetrics()))
	s.admin = kadm.NewClient(s.client)
	s.Cleanup(s.client.Close)
}

func (s *kafkaSite) url(options string) string {
	return strings.TrimSuffix("kafka://"+s.address+"/"+s.orders+"/"+s.group+"?"+options, "?")
}

func (s *kafkaSite) plain(options string) release { return release{source: s.url(options)} }

func (s *kafkaSite) takingOver(options string) release {
	return release{source: s.url(options), takesOver: "a move"}
}

// send publishes n orders of some age.
func (s *kafkaSite) send(partition int32, n int, age time.Duration) {
	var rs []*kgo.Record
	for range n {
		s.sent++
		value := must.Get(json.Marshal(order{fmt.Sprint(s.sent), "ada", s.sent}))
		rs = append(rs, &kgo.Record{Topic: s.orders, Partition: partition, Value: value, Timestamp: time.Now().Add(-age)})
	}
	must.Succeed(s, s.client.ProduceSync(s.Context(), rs...).FirstErr())
}

// commit sets the group's offset in the first partition, as another program or a person does.
func (s *kafkaSite) commit(offset int64) { s.commitIn(0, offset, -1) }

func (s *kafkaSite) commitIn(partition int32, offset int64, epoch int32) {
	offsets := kadm.Offsets{}
	offsets.AddOffset(s.orders, partition, offset, epoch)
	await.Success(s, func() error { return s.admin.CommitAllOffsets(s.Context(), s.group, offsets) })
}

// expire leaves the broker as it is when offsets.retention.minutes has passed.
func (s *kafkaSite) expire() {
	await.Success(s, func() error {
		_, err := s.admin.DeleteGroup(s.Context(), s.group)
		return err
	})
}

// moved returns a site whose old service has handled five orders, and the new one three.
func moved(t *testing.T) *kafkaSite {
	t.Parallel()
	s := newKafkaSite(t, 1)
	s.send(0, 8, 0)
	s.commit(5)
	s.runUntil(s.takingOver(""), 3)
	return s
}

func startAt(t time.Time) string { return "start_time=" + string(kafkabroker.StartAt(t)) }

func TestAGroupWithoutOffsetsGoesOnFromItsPositions(t *testing.T) {
	s := moved(t)
	for _, start := range []string{"", "start=latest", startAt(time.Now())} {
		s.expire()
		s.send(0, 2, time.Hour)
		s.runUntil(s.plain(start), s.bookings()+2)
	}

	s.expire()
	s.wantRefusal(s.plain("start=none"), "start once with start=earliest")
}

func TestPositionsAreNotForANewTopic(t *testing.T) {
	servers.Long(t)
	s := moved(t)
	s.expire()
	must.Get(s.admin.DeleteTopic(t.Context(), s.orders))
	s.create(s.orders, 1)
	s.connect()
	s.send(0, 10, 0)
	s.runUntil(s.plain(""), 13)
}

func TestANewGroupStillStartsWhereItsURLSays(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := newKafkaSite(t, 1)
	s.send(0, 3, 0)
	s.runUntil(s.plain(""), 3)

	s.send(0, 4, 0)
	s.group += "-2"
	must.Succeed(t, whole.Backend(s.store).ConfirmSubscription(t.Context(), "billing", "kafka "+s.orders+"/"+s.group, yekbar.Actor{Name: "ada", Reason: "skip the backlog"}))
	s.runUntil(s.plain("start=latest"), 3)
}

func TestAPersonChoosesWhereQuietPartitionsStart(t *testing.T) {
	t.Parallel()
	// The old service has handled two orders of partition 0. Since it stopped, one order has
	// arrived in each partition.
	prepare := func(t *testing.T, skipped int) *kafkaSite {
		t.Parallel()
		s := newKafkaSite(t, 2)
		s.send(1, skipped, 24*time.Hour)
		s.send(0, 2, time.Hour)
		s.commit(2)
		s.send(0, 1, 0)
		s.send(1, 1, 0)
		return s
	}

	t.Run("by a time", func(t *testing.T) {
		s := prepare(t, 4)
		for _, start := range []string{"", "start=latest", "start=none"} {
			s.wantRefusal(s.takingOver(start), "no offset in "+s.orders+"/1")
		}
		s.wantRefusal(s.takingOver(startAt(time.Now().Add(time.Hour))), "time zone")
		s.runUntil(s.takingOver(startAt(time.Now().Add(-time.Hour))), 2)
		s.send(1, 1, 0)
		s.runUntil(s.plain(""), 3)
	})
	t.Run("which outlasts a reset", func(t *testing.T) {
		servers.Long(t)
		s := prepare(t, 4)
		s.runUntil(s.takingOver(startAt(time.Now().Add(-time.Hour))), 2)
		s.commitIn(1, 0, -1)
		s.wantRewind("moved forward from 0 to 5", s.url(""))
		s.runUntil(s.plain(""), 2)

		source := must.Get(kafkabroker.OpenSource(t.Context(), s.url(""))).(*kafkabroker.Source)
		defer brokersuite.CloseSource(t, source)
		if own := must.Get(source.OwnFrom(t.Context())); own[s.orders+"/1"] != "4" {
			t.Errorf("the broker has forgotten the start: %v", own)
		}
	})
	t.Run("or applies them all", func(t *testing.T) {
		servers.Long(t)
		s := prepare(t, 4)
		s.runUntil(s.takingOver("start=earliest"), 6)
	})
	t.Run("but not if nothing was skipped", func(t *testing.T) {
		s := prepare(t, 0)
		s.runUntil(s.takingOver(""), 2)
	})
	t.Run("nor for a partition that is added later", func(t *testing.T) {
		servers.Long(t)
		s := moved(t)
		must.Get(s.admin.UpdatePartitions(t.Context(), 2, s.orders))
		s.create(s.orders, 2) // waits until the broker knows them
		s.connect()
		s.send(1, 2, 24*time.Hour)
		s.runUntil(s.takingOver("start=latest"), 5)
	})
}

// After the way back, the database has positions from which the old service has gone on.
func TestOffsetsOfAnotherProgramAreNoRestore(t *testing.T) {
	servers.Long(t)
	s := moved(t)
	s.send(0, 6, 0)
	s.commit(12)

	s.wantRefusal(s.plain(""), "a person or another program has set")
	if all, _, err := settings.Read(t.Context(), whole.Backend(s.store)); err != nil || !all["billing"].LostAt.IsZero() {
		t.Fatalf("the refusal has raised the alarm, or: %v", err)
	}
	s.wantRewind("Nothing was changed", s.url(""))
	s.wantRewind("may have no claims before "+s.orders+"/0=12", s.url(""), "--to", s.orders+"/0=10", "--dry-run")
	recovery := []string{"recover", "--broker", s.url(""), "--reason", "a test", "--dry-run"}
	s.wantOutput("would take effect again", recovery...)
	s.wantOutput("may have no claims before", append(recovery, "--to", "billing:"+s.orders+"/0=10")...)

	s.runUntil(s.takingOver(""), 5)
	s.wantRewind("took its subscription over at "+s.orders+"/0=12", s.url(""), "--to", s.orders+"/0=8")
	s.wantRewind("rewound from 14 to 12", s.url(""), "--to", s.orders+"/0=12")
	s.runUntil(s.plain(""), 5)
}

// The backup is from just before a second move, so its positions are those of the first one.
func TestARestoreGoesBackOnlyToTheTakeover(t *testing.T) {
	servers.Long(t)
	s := moved(t)
	saved := must.Get(whole.Backend(s.store).Positions(t.Context(), "billing"))
	s.send(0, 6, 0)
	s.commit(12)
	s.runUntil(s.takingOver(""), 5)

	must.Get(s.pool.Exec(t.Context(), `DELETE FROM bookings WHERE number > 12;
		DELETE FROM yekbar.processed_messages WHERE message_id IN ('13', '14');
		UPDATE yekbar.consumers SET settings = NULL`))
	must.Succeed(t, whole.Backend(s.store).SavePositions(t.Context(), "billing", saved))

	to := "billing:" + s.orders + "/0=12"
	s.wantRefusal(s.takingOver(""), to)
	s.wantOutput("they stay lost", "recover", "--broker", s.url(""), "--to", to, "--reason", "a test", "--dry-run")
	s.wantOutput("rewound from 14 to 12", "recover", "--broker", s.url(""), "--to", to, "--reason", "a test", "--workers-stopped")
	s.runUntil(s.plain(""), 5)
}

// sarama commits each offset with the leader's epoch of the commit that it has found.
func TestAnOldEpochOfAnotherProgramIsNoTruncation(t *testing.T) {
	servers.Long(t)
	server := servers.StartKafka(t, servers.Options{})
	s := newKafkaSiteOn(t, server.URL(), 1)
	s.send(0, 3, 0)
	must.Succeed(t, server.Stop())
	must.Succeed(t, server.Restart()) // begins a new epoch
	s.send(0, 5, 0)
	s.commitIn(0, 6, 0)
	s.runUntil(s.takingOver(""), 2)
}

func TestATakeoverAfterTheEndOfTheLogIsRefused(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := newKafkaSite(t, 1)
	s.send(0, 5, 0)
	s.commit(7)
	s.wantRefusal(s.takingOver(""), "ends at 5")
	s.commit(4)
	s.runUntil(s.takingOver(""), 1)
}

func TestABackupFromBeforeTheMoveIsNoTakeover(t *testing.T) {
	servers.Long(t)
	s := moved(t)
	s.site = newSite(t, s.open)
	s.wantRefusal(s.plain(""), "a worker of Yekbar has acknowledged")
	s.wantOutput(s.orders+"/0=5", "recover", "--broker", s.url(""), "--reason", "a test", "--dry-run")

	s.wantRefusal(s.takingOver(""), "a worker of Yekbar has acknowledged")
	s.wantRewind("rewound from 8 to 5", s.url(""), "--to", s.orders+"/0=5", "--apply-again")
	s.runUntil(s.plain(""), 3)
}
