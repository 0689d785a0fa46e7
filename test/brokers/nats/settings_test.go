package nats

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestURLIsComparedWithExistingStream(t *testing.T) {
	t.Parallel()
	name := servers.UniqueName("orders")
	url := fmt.Sprintf("%s/%s/inventory?ensure=true&stream_subjects=%[2]s&", servers.NATS(t), name)

	for _, test := range []struct {
		option string
		risks  int
	}{
		{"stream_max_age=1h", 0}, // creates the stream
		{"stream_replicas=1", 0},
		{"stream_max_age=10m", 0},
		{"stream_max_age=2h", 1},
		{"stream_replicas=3", 1},
	} {
		source, err := natsbroker.OpenSource(t.Context(), url+test.option)
		if err != nil {
			t.Fatal(err)
		}
		risks, err := source.Risks(t.Context())
		if err != nil || len(risks) != test.risks || len(risks) > 0 && !strings.Contains(risks[0].Text, test.option) {
			t.Errorf("%s: Risks returned %q, %v", test.option, risks, err)
		}
		brokersuite.CloseSource(t, source)
	}
}

func TestSubjectsAreComparedWithoutEnsure(t *testing.T) {
	t.Parallel()
	s := newSubscriptionOn(t, jetstream.StreamConfig{}, "de")
	s.expectRisk(t, "")

	s.config.Subjects = append(s.config.Subjects, "returns")
	source, err := natsbroker.NewSource(t.Context(), s.js, s.config)
	if err == nil {
		brokersuite.CloseSource(t, source)
	}
	if err == nil || !strings.Contains(err.Error(), `does not deliver "returns": add the subject`) {
		t.Errorf("NewSource returned error %v, want a refusal that names the subject", err)
	}
}

func TestLimitOfASubjectIsARisk(t *testing.T) {
	t.Parallel()
	stream := jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy, MaxMsgsPerSubject: 1, Discard: jetstream.DiscardNew}
	s := newSubscriptionOn(t, stream)
	s.expectRisk(t, "max_msgs_per_subject")
	s.publish(t, 3)
	if n := s.stored(t); n != 1 {
		t.Errorf("the stream has %d of 3 messages, so the risk is none", n)
	}

	stream.DiscardNewPerSubject = true
	newSubscriptionOn(t, stream).expectRisk(t, "")
}

func TestStreamKeepsLonger(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		stream jetstream.StreamConfig
		claims time.Duration
		want   bool
	}{
		"a longer max_age":         {jetstream.StreamConfig{MaxAge: 2 * time.Hour}, time.Hour, true},
		"the same max_age":         {jetstream.StreamConfig{MaxAge: time.Hour}, time.Hour, false},
		"no limit, young messages": {jetstream.StreamConfig{}, time.Hour, false},
		"no limit, old messages":   {jetstream.StreamConfig{}, time.Nanosecond, true},
		"a work queue":             {jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy}, time.Nanosecond, false},
	} {
		s := newSubscriptionOn(t, test.stream)
		s.publish(t, 1)
		if cause, err := s.source(t).KeepsLonger(t.Context(), test.claims); err != nil || (cause.Text != "") != test.want {
			t.Errorf("%s: KeepsLonger returned %q, %v", name, cause, err)
		}
	}
}
