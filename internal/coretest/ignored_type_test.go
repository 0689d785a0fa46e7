package coretest

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
)

type memHandler = yekbar.Handler[*memstore.Tx]

func writes(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	return tx.Put("last", m.Payload)
}

func paidAnd(fallback memHandler) memHandler {
	return yekbar.ByType(map[string]memHandler{"paid": writes, "": fallback})
}

// fateOf processes a message, and says whether it was applied, ignored or is dead.
func fateOf(t *testing.T, s yekbar.Store[*memstore.Tx], h memHandler, c yekbar.Config, m *yekbar.Message) string {
	t.Helper()
	c.Logger = slog.New(slog.DiscardHandler)
	r, err := must.Get(yekbar.NewConsumer("c", s, h, c)).Process(t.Context(), m)
	switch {
	case yekbar.IsPermanent(err):
		return "dead"
	case err != nil:
		t.Fatal(err)
	case r.Ignored:
		return "ignored"
	}
	return r.Outcome.String()
}

func TestIgnoreGetsTheDocumentedType(t *testing.T) {
	for _, c := range []struct{ sentType, payload, gets, fate string }{
		{"", `{"type": "paid"}`, "paid", "applied"},
		{"", `{}`, "", "ignored"},
		{"event", `{"type": "paid"}`, "event", "applied"},
		{"event", `{}`, "event", "applied"},
	} {
		var got []string
		config := yekbar.Config{Type: yekbar.FromJSON("type"), Ignore: func(m *yekbar.Message) bool {
			got = append(got, m.Type)
			return m.Type == ""
		}}

		fate := fateOf(t, memtest.New(), writes, config, &yekbar.Message{ID: "m", Type: c.sentType, Payload: []byte(c.payload)})
		if fate != c.fate || len(got) != 1 || got[0] != c.gets {
			t.Errorf("%q with the type %q is %s, and Ignore got %q; want %s, and only %q", c.payload, c.sentType, fate, got, c.fate, c.gets)
		}
	}
}

// A blindStore has sessions that can't tell whether a handler has used its transaction.
type blindStore struct{ *memtest.Store }

func (s blindStore) Bind(tx *memstore.Tx) (yekbar.Session, error) {
	session, err := storage.Bind(s.Store, tx)
	return blindSession{session}, err
}

type blindSession struct{ storage.Session }

// WatchUse is always in doubt.
func (blindSession) WatchUse() (used func() bool) {
	return func() bool { return true }
}

func TestAMessageWithoutATypeReachesTheFallback(t *testing.T) {
	store := memtest.New()
	box := must.Get(outbox.New(store, outbox.Config{}))
	forwards := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		return box.Add(ctx, tx, &yekbar.Message{Topic: "others", Payload: m.Payload})
	}

	for name, c := range map[string]struct {
		store   yekbar.Store[*memstore.Tx]
		handler memHandler
		fate    string
	}{
		"it returns nil":              {store, paidAnd(doesNothing), "dead"},
		"it is Ignore":                {store, paidAnd(yekbar.Ignore), "dead"},
		"it writes":                   {store, paidAnd(writes), "applied"},
		"it adds to the outbox":       {store, paidAnd(forwards), "applied"},
		"the store can't see a write": {blindStore{store}, paidAnd(writes), "applied"},
		"it is the only handler":      {store, yekbar.ByType(map[string]memHandler{"": doesNothing}), "applied"},
	} {
		if fate := fateOf(t, c.store, c.handler, yekbar.Config{}, withPayload(name, "{}")); fate != c.fate {
			t.Errorf("%s: the message is %s, want %s", name, fate, c.fate)
		}
	}
}

func TestAFallbackWithoutAChangeRaisesNoVersion(t *testing.T) {
	writesFirst := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		must.Get(0, writes(ctx, tx, m))
		return paidAnd(doesNothing)(ctx, tx, m)
	}

	for name, c := range map[string]struct {
		handler memHandler
		fates   string
	}{
		"it returns nil":           {paidAnd(doesNothing), "ignored applied"},
		"it writes":                {paidAnd(writes), "applied outdated"},
		"a wrapper has the change": {writesFirst, "applied outdated"},
	} {
		store := memtest.New()
		var fates []string
		for _, m := range events("viewed/a/9 paid/a/8") {
			fates = append(fates, fateOf(t, store, c.handler, yekbar.Config{Entity: yekbar.EntityFromJSON("id", "v")}, m))
		}
		if got := strings.Join(fates, " "); got != c.fates {
			t.Errorf("%s: the messages are %s, want %s", name, got, c.fates)
		}
	}
}

func TestAMisspelledTypeIsNotIgnored(t *testing.T) {
	const misspelled = `{"Type": "paid"}`
	isNotPaid := func(m *yekbar.Message) bool { return m.Type != "paid" }

	for name, c := range map[string]struct {
		handler           memHandler
		ignore            func(*yekbar.Message) bool
		sentType, payload string
		fate              string
	}{
		"by the handler":             {paidAnd(yekbar.Ignore), nil, "event", misspelled, "dead"},
		"by a fallback with nil":     {paidAnd(doesNothing), nil, "event", misspelled, "dead"},
		"by Config.Ignore":           {writes, isNotPaid, "", misspelled, "dead"},
		"for the transport's type":   {writes, isNotPaid, "ping", misspelled, "ignored"},
		"a ping lacks the field":     {paidAnd(yekbar.Ignore), nil, "ping", "{}", "ignored"},
		"the transport's type works": {paidAnd(yekbar.Ignore), nil, "paid", misspelled, "applied"},
	} {
		config := yekbar.Config{Type: yekbar.FromJSON("type"), Ignore: c.ignore}
		m := &yekbar.Message{ID: "m", Type: c.sentType, Payload: []byte(c.payload)}
		if fate := fateOf(t, memtest.New(), c.handler, config, m); fate != c.fate {
			t.Errorf("%s: the message is %s, want %s", name, fate, c.fate)
		}
	}
}
