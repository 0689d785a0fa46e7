package commands

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The doctor needs no relay and no consumer to name the partitioner, and its advice ends its warning.
func TestDoctorNamesThePartitioner(t *testing.T) {
	t.Parallel()
	server := servers.Kafka(t)
	topic := servers.UniqueName("shipments")
	url := server + "/" + topic

	config := kafkabroker.TopicConfig{Brokers: []string{strings.TrimPrefix(server, "kafka://")}, Topics: []string{topic}, Partitions: 4}
	if err := kafkabroker.EnsureTopics(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	old, err := kafkabroker.OpenPublisher(t.Context(), url+"?partitioner=librdkafka&timeout=1m")
	if err != nil {
		t.Fatal(err)
	}
	var ms []*yekbar.Message
	for i := range 50 {
		ms = append(ms, &yekbar.Message{Topic: topic, OrderingKey: fmt.Sprint("order-", i)})
	}
	if err := errors.Join(old.Publish(t.Context(), ms), old.Close(t.Context())); err != nil {
		t.Fatal(err)
	}

	// The status is 1, because the database has no tables yet.
	o := &installation{t: t, program: string(buildProgram(t)), url: servers.PostgreSQL(t)}
	for _, test := range []struct{ url, level, text string }{
		{url, "warning", "set partitioner=librdkafka"},
		{url + "?partitioner=librdkafka", "ok", "50 of 50 recent keys"},
		{url + "/inventory", "ok", "needs partitioner=librdkafka"},
	} {
		said := o.call(1, test.text, "doctor", "--json", "--broker", test.url)
		if !regexp.MustCompile(`"partitioner",\s*"level": ?"` + test.level).MatchString(said) {
			t.Errorf("%s: want the level %s in %s", test.url, test.level, said)
		}
	}
	o.call(2, "sarama-reference", "doctor", "--broker", url+"?partitioner=crc")
}
