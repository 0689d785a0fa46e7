package coretest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func doesNothing(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }

func TestAVersionIsReadOrItsMessageIsDead(t *testing.T) {
	for payload, want := range map[string]string{
		`{"c": {"id": 42}, "v": 9007199254740993}`:             "42 has 9007199254740993",
		` {"v" : "007" , "c": {"id": "\u00e4"}} `:              "ä has 7",
		`{"c": {"id": 1}, "v": "2030-01-01T03:30:00.5+03:30"}`: "1 has 2030-01-01T00:00:00.5Z",
		`{"c": {"id": 1}, "v": "2030-01-01T00:00:00"}`:         "neither a whole number",
		`{"c": {"id": 1}, "v": "0001-01-01T00:00:00Z"}`:        "years 1970 to 2261",
		`{"c": {"id": 1}, "v": "9999-12-31T00:00:00Z"}`:        "years 1970 to 2261",
		`{"c": {"id": 1}, "v": 9223372036854775808}`:           "neither a whole number",
		`{"c": {"id": 1}, "v": -1}`:                            "neither a whole number",
		`{"c": {"id": 1}, "v": 1.5}`:                           "neither a whole number",
		`{"c": {"id": 1}, "v": "secret"}`:                      "neither a whole number",
		`{"c": {"id": 1}, "v": null}`:                          `"v" is neither`,
		`{"c": {"id": 1}}`:                                     `with the field "v"`,
		`{"c": {"id": ""}, "v": 1}`:                            "name is empty",
		`{"c": {"id": "secret\u0000"}, "v": 1}`:                "name has a NUL",
		`{"c": null, "v": 1}`:                                  `with the field "c.id"`,
		`secret`:                                               "is not JSON",
	} {
		s := memtest.New()
		c, err := yekbar.NewConsumer("c", s, doesNothing, yekbar.Config{Entity: yekbar.EntityFromJSON("c.id", "v")})
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Process(t.Context(), &yekbar.Message{ID: "m", Payload: []byte(payload)})
		got := fmt.Sprint(err)
		if es, _ := s.Entities(t.Context(), "c", "", 1); len(es) > 0 {
			got = es[0].Name + " has " + es[0].VersionText()
		}
		if !strings.Contains(got, want) || strings.Contains(got, "secret") || err != nil && !yekbar.IsPermanent(err) {
			t.Errorf("%s gives %q, want %q; an error must be permanent, and without the payload", payload, got, want)
		}
	}
}

func TestABatchHandlerGetsNoOutdatedMessage(t *testing.T) {
	s := memtest.New()
	before, err := yekbar.NewConsumer("c", s, doesNothing, yekbar.Config{})
	if err == nil {
		_, err = before.Process(t.Context(), &yekbar.Message{ID: "before"})
	}
	if err != nil {
		t.Fatal(err)
	}
	var handled []string
	c, err := yekbar.NewBatchConsumer("c", s, func(_ context.Context, _ *memstore.Tx, ms []*yekbar.Message) error {
		if i := slices.IndexFunc(ms, func(m *yekbar.Message) bool { return m.ID == "50" }); i >= 0 {
			return &yekbar.BatchError{Index: i, Err: errors.New("it fails")}
		}
		for _, m := range ms {
			handled = append(handled, m.ID)
		}
		return nil
	}, yekbar.Config{Entity: func(m *yekbar.Message) (yekbar.Entity, error) {
		switch m.ID {
		case "none":
			return yekbar.Entity{}, yekbar.ErrNoEntity
		case "panic":
			panic("no entity")
		}
		return yekbar.ParseEntity("e", m.ID)
	}})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range c.ProcessInOrder(t.Context(), []*yekbar.Message{
		{ID: "before"}, {ID: "8"}, {ID: "7"}, {ID: "50"}, {ID: "none"}, {ID: "9"}, {ID: "panic", OrderingKey: "k"}, {ID: "99", OrderingKey: "k"}, {ID: "10", OrderingKey: "l"},
	}) {
		switch {
		case errors.Is(r.Err, yekbar.ErrBehind):
			got = append(got, "behind")
		case yekbar.CountsAsAttempt(r.Err):
			got = append(got, "failed")
		default:
			got = append(got, r.Outcome.String())
		}
	}
	if got, want := fmt.Sprint(got, handled), "[duplicate applied outdated failed applied applied failed behind applied] [8 none 9 10]"; got != want {
		t.Errorf("results and handled messages are\n%s, want\n%s", got, want)
	}
}

func TestAGuardThatCannotWorkIsRefused(t *testing.T) {
	c := yekbar.Config{Entity: yekbar.EntityFromJSON("id", "v")}
	_, err := yekbar.NewStatementConsumer[*memstore.Tx]("c", struct {
		*memtest.Store
		storage.StatementStore
	}{Store: memtest.New()}, func(context.Context, *yekbar.Message) ([]yekbar.Statement, error) { return nil, nil }, c)
	if !errors.Is(err, yekbar.ErrUnsupported) {
		t.Errorf("got the error %v, want ErrUnsupported", err)
	}
}
