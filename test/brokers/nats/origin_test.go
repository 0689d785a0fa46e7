package nats

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestSeveralStreamsFeedOneSubject(t *testing.T) {
	t.Parallel()
	subject := servers.UniqueName("all")
	sourced := newSubscriptionOn(t, jetstream.StreamConfig{})
	republished := newSubscriptionOn(t, jetstream.StreamConfig{RePublish: &jetstream.RePublish{Source: ">", Destination: subject + ".>"}})
	all := newSubscriptionOn(t, jetstream.StreamConfig{Subjects: []string{subject + ".>"}, Sources: []*jetstream.StreamSource{{
		Name: sourced.subject, SubjectTransforms: []jetstream.SubjectTransformConfig{{Source: sourced.subject, Destination: subject + "." + republished.subject}},
	}}})
	source, old := all.source(t), time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	for topic, origin := range map[string]string{
		sourced.subject:     sourced.subject + "/" + sourced.subject,
		republished.subject: republished.subject + "/" + republished.subject,
		subject + ".direct": "",
	} {
		header := nats.Header{"ce-id": {"17"}, "ce-time": {old.Format(time.RFC3339)}}
		if _, err := all.js.PublishMsg(t.Context(), &nats.Msg{Subject: topic, Header: header}); err != nil {
			t.Fatal(err)
		}
		d := receiveOne(t, source)
		if m, err := d.Message(); err != nil || m.Header.Get(yekbar.OriginHeader) != origin || !m.Time.Equal(old) {
			t.Errorf("got %+v and %v, want the origin %q and the time %v", m, err, origin, old)
		}
	}
}
