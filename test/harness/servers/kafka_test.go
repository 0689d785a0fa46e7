package servers_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func kafkaClient(t *testing.T, urls ...string) *kgo.Client {
	t.Helper()
	var seeds []string
	for _, url := range urls {
		seeds = append(seeds, strings.TrimPrefix(url, "kafka://"))
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(50*time.Millisecond), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func TestKafkaKeepsItsRecordsOverKillAndRestart(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartKafka(t, servers.Options{Settings: map[string]string{"message.max.bytes": "2000000"}})
	client := kafkaClient(t, server.URL())
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := server.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := server.Restart(); err != nil {
			t.Fatal(err)
		}
	}
	ends, err := admin.ListEndOffsets(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	if end, ok := ends.Lookup("orders", 0); !ok || end.Err != nil || end.Offset != 2 {
		t.Errorf("the topic ends at %+v, want 2", end)
	}
}

func TestAKafkaClusterServesWithoutOneOfThree(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	all := servers.StartKafkaCluster(t, 3)
	client := kafkaClient(t, all[0].URL(), all[1].URL(), all[2].URL())
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	two := "2"
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, 1, 3, map[string]*string{"min.insync.replicas": &two}, "orders"); err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		if err := s.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := s.Restart(); err != nil {
			t.Fatal(err)
		}
		inSync(ctx, t, admin, "orders", 3)
	}
}

// inSync waits until n replicas of the topic's partition are in sync.
func inSync(ctx context.Context, t *testing.T, admin *kadm.Client, topic string, n int) {
	t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for ; ; <-tick.C {
		topics, err := admin.ListTopics(ctx, topic)
		if ctx.Err() != nil {
			t.Fatalf("want %d replicas of %q in sync, but these are: %v, error %v", n, topic, topics[topic].Partitions[0].ISR, err)
		}
		if err == nil && len(topics[topic].Partitions[0].ISR) == n {
			return
		}
	}
}
