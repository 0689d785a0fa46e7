package redis_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestRedisEntriesOfOtherProducers reads an entry with repeated names, and with the payload
// in the middle. The fields must keep their order.
func TestRedisEntriesOfOtherProducers(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"2", "3"} {
		s := newSubscription(t, servers.Redis(t)+"?protocol="+protocol, time.Minute)
		s.config.Payload, s.config.ID = "body", "order"
		args := []any{"XADD", s.config.Stream, "*", "z", "1", "order", "o-7", "a", "2", "body", "\x00\xff", "z", "3", "a", "2"}
		if err := s.client.Do(t.Context(), args...).Err(); err != nil {
			t.Fatal(err)
		}
		before := time.Now()
		d := brokersuite.Receive(t, s.source(t), 1)[0]
		m := brokersuite.Message(t, d)
		var fields []string
		for _, f := range m.Header {
			fields = append(fields, f.Name+"="+string(f.Value))
		}
		if !slices.Equal(fields, []string{"z=1", "order=o-7", "a=2", "z=3", "a=2"}) || m.ID != "o-7" || string(m.Payload) != "\x00\xff" {
			t.Errorf("RESP%s: the message is %+v, with the headers %q", protocol, m, fields)
		}
		if at := d.(broker.Stamped).ReceivedAt(); before.Sub(at).Abs() > time.Minute {
			t.Errorf("ReceivedAt returned %v, want about %v", at, before)
		}
		brokersuite.Ack(t, d)
		// This entry has an ID of the producer's own, and no payload.
		s.config.Payload = "elsewhere"
		if err := s.client.Do(t.Context(), "XADD", s.config.Stream, "99999999999999-1", "a", "b").Err(); err != nil {
			t.Fatal(err)
		}
		d = brokersuite.Receive(t, s.source(t), 1)[0]
		if m, err := d.Message(); err == nil || !strings.Contains(err.Error(), `"elsewhere"`) {
			t.Errorf("Message returned %+v, %v, want an error with the field's name", m, err)
		}
		brokersuite.Ack(t, d)
	}
}

// TestRedisPositions rewinds over acknowledged and pending entries.
func TestRedisPositions(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.Redis(t), time.Minute)
	source := s.source(t)
	stream := s.config.Stream
	position := func() string {
		t.Helper()
		p, err := source.Positions(t.Context())
		if err != nil || len(p) != 1 {
			t.Fatal(p, err)
		}
		return p[stream]
	}
	acknowledged := func(from string, limit int) (ids []string) {
		t.Helper()
		for m, err := range source.Acknowledged(t.Context(), map[string]string{stream: from}, limit) {
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, m.ID)
		}
		return ids
	}
	if p := position(); p != "0-1" {
		t.Errorf("the position of a new group is %s", p)
	}
	if ids := acknowledged("", 10); len(ids) != 0 {
		t.Errorf("a new group has acknowledged %v", ids)
	}
	s.publish(t, 6)
	ds := brokersuite.Receive(t, source, 6)
	brokersuite.Ack(t, ds[0], ds[1], ds[3])
	if p, want := position(), strings.TrimPrefix(ds[2].Coordinates(), stream+" "); p != want {
		t.Errorf("the position is %s, want that of the first unacknowledged entry, %s", p, want)
	}
	if ids := acknowledged("", 10); !slices.Equal(ids, []string{"m-2", "m-1"}) {
		t.Errorf("acknowledged are %v", ids)
	}
	brokersuite.Ack(t, ds[2], ds[4])
	brokersuite.CheckWatermark(t, source, ds[4])
	second := strings.TrimPrefix(ds[1].Coordinates(), stream+" ")
	if ids := acknowledged(second, 10); !slices.Equal(ids, []string{"m-5", "m-4", "m-3", "m-2"}) {
		t.Errorf("acknowledged from %s on are %v", second, ids)
	}
	if ids := acknowledged("", 2); !slices.Equal(ids, []string{"m-5", "m-4"}) {
		t.Errorf("the last two acknowledged messages are %v", ids)
	}
	// m-6 is pending, the others are acknowledged, and m-4 is deleted.
	if err := s.client.XDel(t.Context(), stream, strings.TrimPrefix(ds[3].Coordinates(), stream+" ")).Err(); err != nil {
		t.Fatal(err)
	}
	if err := source.Rewind(t.Context(), map[string]string{stream: second}); err != nil {
		t.Fatal(err)
	}
	if p := position(); p != second {
		t.Errorf("after Rewind the position is %s, want %s", p, second)
	}
	var ids []string
	again := brokersuite.Receive(t, source, 4)
	for _, d := range again {
		ids = append(ids, brokersuite.Message(t, d).ID)
	}
	if !slices.Equal(ids, []string{"m-2", "m-3", "m-5", "m-6"}) {
		t.Errorf("after Rewind, received %v", ids)
	}
	brokersuite.Ack(t, again...)
	expectNone(t, source, 300*time.Millisecond)
	if err := source.Rewind(t.Context(), map[string]string{stream: "yesterday"}); err == nil {
		t.Error("Rewind accepted a position that is no ID")
	}
	if err := source.Rewind(t.Context(), map[string]string{"other": second}); err == nil {
		t.Error("Rewind accepted positions without the stream")
	}
}

// TestRedisURL opens a source and a publisher by URL. The stream and the group don't exist
// yet.
func TestRedisURL(t *testing.T) {
	t.Parallel()
	const password = "sesame%2F7"
	server := servers.StartRedis(t, servers.Options{})
	stream := "orders/new"
	if err := connect(t, server.URL()).ConfigSet(t.Context(), "requirepass", "sesame/7").Err(); err != nil {
		t.Fatal(err)
	}
	base := strings.Replace(server.URL(), "redis://", "redis://:WORD@", 1)
	at := func(word, rest string) string { return strings.Replace(base, "WORD", word, 1) + rest }
	path := "/orders%2Fnew/inventory"
	if _, err := redisbroker.OpenSource(t.Context(), at(password, path)); err == nil || !strings.Contains(err.Error(), "EnsureGroup") || strings.Contains(err.Error(), "sesame") {
		t.Errorf("OpenSource without a group returned %v", err)
	}
	if _, err := redisbroker.OpenSource(t.Context(), at("open%2Fsaid%2Fme", path)); err == nil || strings.Contains(err.Error(), "said") {
		t.Errorf("OpenSource with a wrong password returned %v", err)
	}
	p, err := redisbroker.OpenPublisher(t.Context(), at(password, "?create_streams=true&max_len=1000&payload_field=body"))
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Publish(t.Context(), []*yekbar.Message{{ID: "m-1", Topic: stream, Payload: []byte("x")}}); err != nil {
		t.Fatal(err)
	}
	s, err := redisbroker.OpenSource(t.Context(), at(password, path+"?ensure=true&start=0&lease=7s&payload_field=body"))
	if err != nil {
		t.Fatal(err)
	}
	if c := s.Capabilities(); c.Lease != 7*time.Second || c.Subscription != "redis orders/new/inventory" {
		t.Errorf("the capabilities are %+v", c)
	}
	d := brokersuite.Receive(t, s, 1)[0]
	if m := brokersuite.Message(t, d); string(m.Payload) != "x" || m.Topic != stream {
		t.Errorf("the message is %+v", m)
	}
	brokersuite.Ack(t, d)
	brokersuite.CloseSource(t, s)
	if err := p.Close(t.Context()); err != nil {
		t.Error(err)
	}
	if p.MaxSize() != 1<<20 {
		t.Errorf("MaxSize returned %d, want the server's limit of 1 MiB", p.MaxSize())
	}
}
