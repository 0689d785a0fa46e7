package coretest

import (
	"context"
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// MapTx keeps the backend of the store that it wraps.
func TestMapTx(t *testing.T) {
	type other struct{ tx *fakeTx }
	f := newFakeStore()
	s := yekbar.MapTx(f, func(_ context.Context, tx *fakeTx) (*other, error) { return &other{tx}, nil },
		func(o *other) (*fakeTx, error) { return o.tx, nil })
	c, err := yekbar.NewResultConsumer("inventory", s, func(_ context.Context, o *other, m *yekbar.Message) ([]byte, error) {
		o.tx.Add(m.ID)
		return []byte("r"), nil
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if r, err := c.Process(t.Context(), message("1")); err != nil || string(r.Value) != "r" || f.effects["1"] != 1 {
			t.Errorf("%+v, %v, %v", r, err, f.effects)
		}
	}
	if f.checks != 1 {
		t.Error("the wrapped store was not checked")
	}
	if backend, err := storage.Of(c); backend != f {
		t.Errorf("the wrapped store's backend was not found through the consumer: %v", err)
	}
	if _, ok := yekbar.Find[storage.Migrator](c); ok {
		t.Error("found a Migrator that is not there")
	}
	refuse := errors.New("no connection for the ORM")
	bad := yekbar.MapTx(f, func(context.Context, *fakeTx) (*other, error) { return nil, refuse },
		func(*other) (*fakeTx, error) { return nil, refuse })
	if _, err := consumerOver(bad); !errors.Is(err, refuse) || f.effects["2"] != 0 {
		t.Errorf("got %v", err)
	}
	if _, err := yekbar.ClaimTx(t.Context(), bad, nil, "http", message("3")); !errors.Is(err, refuse) {
		t.Errorf("ClaimTx: %v", err)
	}
}

func consumerOver[Tx any](s yekbar.Store[Tx]) (yekbar.Result, error) {
	c, err := yekbar.NewConsumer("inventory", s, func(context.Context, Tx, *yekbar.Message) error { return nil }, yekbar.Config{})
	if err != nil {
		return yekbar.Result{}, err
	}
	return c.Process(context.Background(), message("2"))
}
