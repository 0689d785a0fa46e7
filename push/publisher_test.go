package push_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/push"
)

func TestSendsThatHangAreLimitedAndAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &push.Publisher{Concurrency: 2, Send: func(ctx context.Context, _ *yekbar.Message, _ map[string]string) error {
			<-ctx.Done()
			return ctx.Err()
		}}
		began := time.Now()
		wantError(t, p.Publish(t.Context(), slices.Repeat([]*yekbar.Message{{ID: "1"}}, 6)), broker.ErrOutage)
		want(t, "the time", time.Since(began), 30*time.Second)
	})
}

func TestAPanicOfSendFailsItsMessage(t *testing.T) {
	p := &push.Publisher{}
	wantText(t, p.Publish(t.Context(), nil), "needs Send")
	p.Send = func(context.Context, *yekbar.Message, map[string]string) error { panic("oh") }
	err := p.Publish(t.Context(), []*yekbar.Message{{ID: "1"}})
	wantText(t, err, "publisher_test.go")
	want(t, "an outage", errors.Is(err, broker.ErrOutage), false)
}

func TestHeadersThatFitNoMap(t *testing.T) {
	sent := &yekbar.Message{ID: "1", OrderingKey: "the producer's"}
	sent.Header.Add("a", "\xff")
	sent.Header.Add("a", "second")
	sent.Header.Add("yekbar-repeats", "own")
	p := &push.Publisher{Send: func(_ context.Context, _ *yekbar.Message, attributes map[string]string) error {
		for name, value := range attributes {
			want(t, name+" is UTF-8", utf8.ValidString(value), true)
		}
		m := push.Decode(yekbar.Message{OrderingKey: "the broker's"}, attributes, "").Message
		want(t, "the headers", m.Header[2:], sent.Header)
		want(t, "the key", m.OrderingKey, "the broker's")
		return nil
	}}
	wantError(t, p.Publish(t.Context(), []*yekbar.Message{sent}), nil)

	it := push.Decode(yekbar.Message{}, map[string]string{"yekbar-repeats": "{", "ce-id": "order-1"}, "")
	wantText(t, it.Err, "yekbar-repeats")
	wantText(t, string(it.Raw), "order-1")
}
