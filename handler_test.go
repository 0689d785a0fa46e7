package yekbar_test

import (
	"context"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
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
