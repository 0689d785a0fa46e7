package coretest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func TestJSON(t *testing.T) {
	type order struct{ SKU string }
	var got order
	h := yekbar.JSON(func(_ context.Context, _ *fakeTx, _ *yekbar.Message, o order) error {
		got = o
		return nil
	})
	for payload, ok := range map[string]bool{
		`{"sku":"85123A"}`:         true,
		" {\"sku\":\"85123A\"}\n ": true,
		`{"sku":"85123A"} x`:       false,
		`{"sku":"85123A"}{}`:       false,
		`{"sku":1}`:                false,
		`{"sku"`:                   false,
		``:                         false,
	} {
		err := h(t.Context(), nil, &yekbar.Message{Payload: []byte(payload)})
		if ok && (err != nil || got.SKU != "85123A") || !ok && !yekbar.IsPermanent(err) {
			t.Errorf("%q: %v, %+v", payload, err, got)
		}
	}
}

func TestByType(t *testing.T) {
	var got string
	say := func(what string) yekbar.Handler[*fakeTx] {
		return func(context.Context, *fakeTx, *yekbar.Message) error {
			got = what
			return nil
		}
	}
	handlers := map[string]yekbar.Handler[*fakeTx]{"order.placed": say("placed")}
	h := yekbar.ByType(handlers)
	handlers["late"] = say("late")
	if err := h(t.Context(), nil, &yekbar.Message{Type: "order.placed"}); err != nil || got != "placed" {
		t.Errorf("%v, %q", err, got)
	}
	err := h(t.Context(), nil, &yekbar.Message{Type: "late"})
	if !yekbar.IsPermanent(err) || !strings.Contains(err.Error(), `"order.placed"`) {
		t.Errorf("unknown type: %v", err)
	}
	h = yekbar.ByType(map[string]yekbar.Handler[*fakeTx]{"": say("rest")})
	if err := h(t.Context(), nil, &yekbar.Message{Type: "x"}); err != nil || got != "rest" {
		t.Errorf("%v, %q", err, got)
	}
}

func TestCauseIsInTheHandlersContext(t *testing.T) {
	m := message("1")
	c := consumer(t, newFakeStore(), func(ctx context.Context, _ *fakeTx, _ *yekbar.Message) error {
		if cause, ok := yekbar.CauseFrom(ctx); !ok || cause.Consumer != "inventory" || cause.Message != m {
			t.Errorf("cause %+v, %v", cause, ok)
		}
		return nil
	}, yekbar.Config{})
	if _, err := c.Process(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	if _, ok := yekbar.CauseFrom(t.Context()); ok {
		t.Error("a context without a cause has one")
	}
}

// events returns a message for each word. A word is ID, type, entity and version: "paid/a/7".
func events(words string) (ms []*yekbar.Message) {
	for word := range strings.FieldsSeq(words) {
		parts := strings.Split(word, "/")
		ms = append(ms, &yekbar.Message{ID: word, Type: parts[0], Payload: fmt.Appendf(nil, `{"id": %q, "v": %s}`, parts[1], parts[2])})
	}
	return ms
}

func TestIgnoredTypesAndTies(t *testing.T) {
	type handler = yekbar.Handler[*memstore.Tx]
	save := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error { return tx.Put("last", []byte(m.ID)) }
	returns := func(err error) handler {
		return func(context.Context, *memstore.Tx, *yekbar.Message) error { return err }
	}
	paidOr := func(other handler) handler { return yekbar.ByType(map[string]handler{"paid": save, "": other}) }
	breaksTies := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if yekbar.Tied(ctx, m) && m.Type == "open" {
			return yekbar.ErrIgnored
		}
		return save(ctx, tx, m)
	}
	entity := yekbar.EntityFromJSON("id", "v")
	none := func(*yekbar.Message) (yekbar.Entity, error) { return yekbar.Entity{}, yekbar.ErrNoEntity }
	for name, c := range map[string]struct {
		h                     handler
		entity                yekbar.EntityFunc
		events, last, warning string
		dead                  int
	}{
		"Ignore":                {paidOr(yekbar.Ignore), entity, "sent/a/1 paid/a/0", "paid/a/0", "", 0},
		"wrapped":               {paidOr(returns(fmt.Errorf("no: %w", yekbar.ErrIgnored))), entity, "sent/a/1 paid/a/1", "paid/a/1", "", 0},
		"joined with a failure": {returns(errors.Join(yekbar.ErrIgnored, yekbar.Permanent(errors.New("bad")))), nil, "sent/a/1", "", "", 1},
		"nil":                   {paidOr(returns(nil)), entity, "sent/a/1 sent/a/2 paid/a/0", "paid/a/0", "", 0},
		"nil for a named type":  {yekbar.ByType(map[string]handler{"paid": save, "sent": returns(nil)}), entity, "paid/a/0 sent/a/1", "paid/a/0", "ErrIgnored", 0},
		"nil without Entity":    {paidOr(returns(nil)), nil, "paid/a/0 sent/a/1", "paid/a/0", "", 0},
		"nil with ErrNoEntity":  {paidOr(returns(nil)), none, "paid/a/0 sent/a/1", "paid/a/0", "", 0},
		"a fallback that works": {paidOr(save), entity, "paid/a/0 sent/a/1 /a/2", "/a/2", "", 0},
		"no type, Ignore":       {paidOr(yekbar.Ignore), nil, "/a/1 /a/2", "", "", 2},
		"no type, nil":          {paidOr(returns(nil)), nil, "/a/1 /a/2", "", "", 2},
		"a tie":                 {save, entity, "paid/a/1 sent/a/1 open/a/1", "open/a/1", "same version", 0},
		"a broken tie":          {breaksTies, entity, "paid/a/1 open/a/1", "paid/a/1", "", 0},
		"a tie in order":        {breaksTies, entity, "open/a/1 paid/a/1", "paid/a/1", "", 0},
	} {
		for _, size := range []int{1, 9} {
			var log strings.Builder
			store, dead := memtest.New(), 0
			consumer, err := yekbar.NewConsumer("c", store, c.h, yekbar.Config{Entity: c.entity, Logger: slog.New(slog.NewTextHandler(&log, nil))})
			if err != nil {
				t.Fatal(err)
			}
			for ms := range slices.Chunk(events(c.events), size) {
				for _, r := range consumer.ProcessBatch(t.Context(), ms) {
					if yekbar.IsPermanent(r.Err) {
						dead++
					} else if r.Err != nil {
						t.Errorf("%s: %v", name, r.Err)
					}
				}
			}
			if last, _ := store.Get("last"); string(last) != c.last || dead != c.dead {
				t.Errorf("%s, batches of %d: saved %q with %d dead, want %q with %d", name, size, last, dead, c.last, c.dead)
			}
			if n := min(1, len(c.warning)); len(consumer.Warnings()) != n || strings.Count(log.String(), "\n") != n || !strings.Contains(log.String(), c.warning) {
				t.Errorf("%s, batches of %d: want the warning %q, got:\n%s", name, size, c.warning, &log)
			}
		}
	}
}

func TestAMessageThatIsIgnoredOnlyOnceRaisesItsVersion(t *testing.T) {
	answer := yekbar.ErrIgnored
	c, err := yekbar.NewConsumer("c", memtest.New(), func(context.Context, *memstore.Tx, *yekbar.Message) error {
		defer func() { answer = nil }()
		return answer
	}, yekbar.Config{Entity: yekbar.EntityFromJSON("id", "v")})
	if err != nil {
		t.Fatal(err)
	}
	if got := c.ProcessBatch(t.Context(), events("/a/8 /a/7")); got[0].Outcome != yekbar.Applied || got[1].Outcome != yekbar.Outdated {
		t.Errorf("got %+v, want applied and outdated", got)
	}
}

func TestABatchHandlerGetsOneVersionOfAnEntity(t *testing.T) {
	for _, c := range []struct{ events, key, want string }{
		{"/a/7 /b/1 /c/1", "", "/a/7 /b/1 /c/1 ;"},
		{"/a/7 /a/8 /b/1 /a/6 x/a/8", "", "/a/7 /b/1 ;/a/8 ;x/a/8 ;"},
		{"/a/7 /a/8 /b/1", "k", "/a/7 ;/a/8 /b/1 ;"},
		{"/a/7 bad/a/8 /a/9 /a/10", "k", "/a/7 ;"},
		{"other/a/7 /b/1", "", "/b/1 ;"},
	} {
		store, ms := memtest.New(), events(c.events)
		consumer, err := yekbar.NewBatchConsumer("c", store, func(_ context.Context, tx *memstore.Tx, ms []*yekbar.Message) error {
			calls, _ := tx.Get("calls")
			for _, m := range ms {
				if err := map[string]error{"bad": errors.New("bad"), "other": yekbar.ErrIgnored}[m.Type]; err != nil {
					return err
				}
				calls = append(calls, m.ID+" "...)
			}
			return tx.Put("calls", append(calls, ';'))
		}, yekbar.Config{Entity: yekbar.EntityFromJSON("id", "v"), Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range ms {
			m.OrderingKey = c.key
		}
		consumer.ProcessInOrder(t.Context(), ms)
		if got, _ := store.Get("calls"); string(got) != c.want {
			t.Errorf("%s: the calls are %q, want %q", c.events, got, c.want)
		}
	}
}
