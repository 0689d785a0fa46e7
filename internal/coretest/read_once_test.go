package coretest

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func idleHandler(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }

// A wrapper of the consumer may change a message after the worker has read its claim. The old claim
// would then make another message a duplicate.
func TestAChangedMessageIsReadAgain(t *testing.T) {
	for name, change := range map[string]func(m *yekbar.Message){
		"ID":      func(m *yekbar.Message) { m.ID = "2" },
		"Source":  func(m *yekbar.Message) { m.Source = "/shop" },
		"Topic":   func(m *yekbar.Message) { m.Topic = "returns" },
		"Type":    func(m *yekbar.Message) { m.Type = "cancelled" },
		"Payload": func(m *yekbar.Message) { m.Payload = []byte("other") },
	} {
		t.Run(name, func(t *testing.T) {
			c := must.Get(yekbar.NewConsumer("inventory", memtest.New(), idleHandler, yekbar.Config{Scope: yekbar.ScopeTopic}))
			sent := yekbar.Message{ID: "1", Topic: "orders", Type: "placed", Payload: []byte("order")}

			changed := sent
			change(&changed)
			want := must.Get(c.Identify(&changed))

			described := c.Describe(&sent)
			before := must.Get(c.Identify(described))
			if reflect.DeepEqual(before, want) {
				t.Fatal("the change doesn't reach the claim, so this test can't fail")
			}

			copied := *described
			for _, m := range []*yekbar.Message{&copied, described} {
				change(m)
				if got := must.Get(c.Identify(m)); !reflect.DeepEqual(got, want) {
					t.Errorf("the claim is %+v, want %+v", got, want)
				}
			}
		})
	}
}

// Config.ID may read any field. Reflection also finds future ones.
func TestAChangeOfEachFieldIsNoticed(t *testing.T) {
	readings := 0
	c := must.Get(yekbar.NewConsumer("inventory", memtest.New(), idleHandler, yekbar.Config{
		ID: func(*yekbar.Message) (source, id string, err error) {
			readings++
			return "", "1", nil
		},
	}))

	for field := range reflect.TypeFor[yekbar.Message]().Fields() {
		if !field.IsExported() {
			continue
		}

		m := c.Describe(&yekbar.Message{})
		must.Get(c.Identify(m))

		switch value := reflect.ValueOf(m).Elem().FieldByIndex(field.Index); value.Kind() {
		case reflect.String:
			value.SetString("changed")
		case reflect.Slice:
			value.Set(reflect.MakeSlice(value.Type(), 1, 1))
		default:
			value.Set(reflect.ValueOf(time.Unix(1, 0)))
		}

		readings = 0
		must.Get(c.Identify(m))
		if readings == 0 {
			t.Errorf("a change of Message.%s is not noticed; compare it in hasFieldsOf", field.Name)
		}
	}
}

func TestAnotherConsumerReadsAMessageAgain(t *testing.T) {
	store := memtest.New()
	first := must.Get(yekbar.NewConsumer("inventory", store, idleHandler, yekbar.Config{}))
	second := must.Get(yekbar.NewConsumer("billing", store, idleHandler, yekbar.Config{ID: yekbar.FromJSON("order").ID}))

	m := first.Describe(&yekbar.Message{ID: "1", Payload: []byte(`{"order": "o-7"}`)})
	must.Get(first.Process(t.Context(), m))

	if claim := must.Get(second.Identify(m)); claim.Consumer != "billing" || claim.MessageID != "o-7" {
		t.Errorf("the second consumer has the claim %+v, want its own of o-7", claim)
	}
}
