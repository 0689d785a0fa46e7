package coretest

import (
	"context"
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A spy notes the headers of the messages that it sees.
type spy struct{ names []string }

func (s *spy) see(m *yekbar.Message) {
	for _, f := range m.Header {
		s.names = append(s.names, f.Name)
	}
}

func (s *spy) Observe(ctx context.Context, op yekbar.Operation) (context.Context, func(yekbar.OperationEnd)) {
	s.see(op.Messages[0])
	return ctx, nil
}

func idOfType(m *yekbar.Message) (source, id string, err error) { return "", m.Type, nil }

func TestUsersSeeNoInnerHeader(t *testing.T) {
	var s spy
	former := consumerWith(yekbar.Config{ID: idOfType})
	handler := func(ctx context.Context, _ *memstore.Tx, _ *yekbar.Message) error {
		cause, _ := yekbar.CauseFrom(ctx)
		s.see(cause.Message)
		if key := must.Get(former.Identify(cause.Message)).MessageID; key != "event" || cause.Message.Type != "paid" {
			t.Errorf("the cause has the type %q and the former key %q", cause.Message.Type, key)
		}
		return nil
	}
	c := must.Get(yekbar.NewConsumer("c", memtest.New(), handler, yekbar.Config{
		Type: yekbar.FromJSON("0"), OrderingKey: yekbar.FromJSON("1"), Observer: &s,
		CheckTenant: func(_ context.Context, m *yekbar.Message) error { s.see(m); return nil },
		ID:          func(m *yekbar.Message) (string, string, error) { s.see(m); return yekbar.IDFromHeader("ID")(m) },
	}))

	must.Get(c.Process(t.Context(), &yekbar.Message{Type: "event", Payload: []byte(`["paid", "a"]`), Header: yekbar.Header{{Name: "id", Value: []byte("1")}}}))
	if got := slices.Compact(s.names); len(got) != 1 {
		t.Errorf("the functions saw the headers %q, want only id", got)
	}
}

func TestOnlyDescribeCanSetAnInnerHeader(t *testing.T) {
	for _, typeField := range []yekbar.Field{nil, yekbar.FromJSON("0"), yekbar.FromJSON("missing")} {
		c := consumerWith(yekbar.Config{ID: idOfType, Type: typeField})
		m := yekbar.Message{Type: "event", Payload: []byte(`["paid"]`)}
		must.Get(c.Process(t.Context(), &m))

		forged := m
		forged.Header.Add("yekbar-sent-type", "forged")
		for _, same := range []*yekbar.Message{c.Describe(&m), &forged} {
			if r, err := c.Process(t.Context(), same); r.Outcome != yekbar.Duplicate {
				t.Errorf("with the headers %q: got %v and %v, want a duplicate", same.Header, r.Outcome, err)
			}
		}
	}
}
