package natsbroker

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
)

func TestParseConfirmation(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, data string
		header     nats.Header
		want       error // nil means that the message is stored
	}{
		{"stored", `{"stream":"ORDERS", "seq":7}`, nil, nil},
		{"dropped as a repeat", `{"stream":"ORDERS", "seq":7,"duplicate": true}`, nil, repeatError{"ORDERS", 7}},
		{"stored, fields in another order", `{"seq":7,"stream":"ORDERS"}`, nil, nil},
		{"stored in a stream named error", `{"stream":"error","seq":7}`, nil, nil},
		{"refused", `{"error":{"code":400,"err_code":10054,"description":"message size exceeds maximum allowed"},"stream":"ORDERS","seq":0}`, nil, jetstream.ErrStreamMessageExceedsMaximum},
		{"refused, fields in another order", `{"stream":"ORDERS","seq":0,"error":{"code":400,"err_code":10054}}`, nil, jetstream.ErrStreamMessageExceedsMaximum},
		{"no stream answers", ``, nats.Header{"Status": {"503"}}, jetstream.ErrNoStreamResponse},
		{"another service answers", `{"ok":true}`, nil, jetstream.ErrInvalidJSAck},
		{"not JSON", `+OK`, nil, jetstream.ErrInvalidJSAck},
	} {
		t.Run(test.name, func(t *testing.T) {
			if err := parseConfirmation(&nats.Msg{Data: []byte(test.data), Header: test.header}); !errors.Is(err, test.want) {
				t.Errorf("%v, want %v", err, test.want)
			}
		})
	}
}

// TestLateConfirmation has the confirmation of an expired message arrive when another
// message has taken its place in the window. It must not confirm that one.
func TestLateConfirmation(t *testing.T) {
	t.Parallel()
	c, call := newConfirmations(1, nil), &publishCall{errs: make([]error, 2)}
	first, _, err := c.register(call, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	c.expire(call, time.Now().Add(confirmTimeout))
	second, _, err := c.register(call, 1, 0)
	if err != nil {
		t.Fatal(err)
	}
	c.resolve(first, nil)
	c.resolve(second, errors.New("refused"))
	call.open.Wait()
	if !errors.Is(call.errs[0], broker.ErrOutage) || call.errs[1] == nil {
		t.Errorf("the results are %v, want an outage and a refusal", call.errs)
	}
}

// TestMessageThatWaitsForRoomIsNotOvertaken has a message arrive while another one waits for
// room in the window. If it could go first, the other one might wait for ever.
func TestMessageThatWaitsForRoomIsNotOvertaken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newConfirmations(4, nil)
		var registered atomic.Int64
		send := func() {
			if _, _, err := c.register(&publishCall{errs: make([]error, 1)}, 0, 0); err != nil {
				t.Error(err)
			}
			registered.Add(1)
		}
		for range 4 {
			send()
		}
		go send()
		synctest.Wait()
		c.resolve(1, nil)
		go send()
		synctest.Wait()
		if n := registered.Load(); n != 4 {
			t.Errorf("%d messages are registered, want 4", n)
		}
		c.resolve(2, nil)
		synctest.Wait()
		if n := registered.Load(); n != 6 {
			t.Errorf("%d messages are registered, want 6", n)
		}
	})
}
