package adapter_test

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

func TestOnlyARepeatHasTheSameRepeatID(t *testing.T) {
	original := func() *yekbar.Message {
		m := &yekbar.Message{ID: "r-1", Source: "/shop", Topic: "orders", Type: "placed", Payload: []byte("tea")}
		m.Header.Set("tenant", "north")
		m.Header.Set("content-type", "text/plain")
		return m
	}

	for name, c := range map[string]struct {
		change   func(*yekbar.Message)
		isRepeat bool
	}{
		"nothing":          {func(*yekbar.Message) {}, true},
		"time":             {func(m *yekbar.Message) { m.Time = time.Now() }, true},
		"trace":            {func(m *yekbar.Message) { m.Header.Set("Traceparent", "00-1") }, true},
		"order of headers": {func(m *yekbar.Message) { m.Header[0], m.Header[1] = m.Header[1], m.Header[0] }, true},
		"ID":               {func(m *yekbar.Message) { m.ID = "r-2" }, false},
		"source":           {func(m *yekbar.Message) { m.Source = "/till" }, false},
		"topic":            {func(m *yekbar.Message) { m.Topic = "refunds" }, false},
		"type":             {func(m *yekbar.Message) { m.Type = "cancelled" }, false},
		"subject":          {func(m *yekbar.Message) { m.Subject = "line 2" }, false},
		"ordering key":     {func(m *yekbar.Message) { m.OrderingKey = "ann" }, false},
		"payload":          {func(m *yekbar.Message) { m.Payload = []byte("milk") }, false},
		"header":           {func(m *yekbar.Message) { m.Header.Set("tenant", "south") }, false},
		"Resend":           {func(m *yekbar.Message) { m.Resend = "1" }, false},
	} {
		m := original()
		c.change(m)
		if got := adapter.RepeatID(m) == adapter.RepeatID(original()); got != c.isRepeat {
			t.Errorf("after a change of %s, the message counts as a repeat: %v", name, got)
		}
	}

	if id := adapter.RepeatID(&yekbar.Message{Topic: "orders"}); id != "" {
		t.Errorf("a message without an ID has the RepeatID %q", id)
	}
}
