package outbox_test

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// wantRefusal wants a permanent error with a text, or no error if the text is "".
func wantRefusal(t *testing.T, err error, text string) {
	t.Helper()
	if text == "" && err != nil {
		t.Errorf("got the error %v", err)
	}
	if text != "" && (!yekbar.IsPermanent(err) || !strings.Contains(err.Error(), text)) {
		t.Errorf("got the error %v, want a permanent one with %q", err, text)
	}
}

func wantRows(t *testing.T, s *memtest.Store, want int) {
	t.Helper()
	if rows := all(t, s); len(rows) != want {
		t.Errorf("the outbox has %q, want %d messages", ids(rows), want)
	}
}

func placed() *yekbar.Message {
	return &yekbar.Message{ID: "r-1", Topic: "orders", Type: "placed", Payload: []byte("tea")}
}

func TestATransactionGivesAnIDToOneMessage(t *testing.T) {
	const refused = "has already added another message"
	for name, c := range map[string]struct {
		change  func(second *yekbar.Message)
		refusal string
	}{
		"another payload":      {func(m *yekbar.Message) { m.Payload = []byte("milk") }, refused},
		"another type":         {func(m *yekbar.Message) { m.Type = "cancelled" }, refused},
		"another subject":      {func(m *yekbar.Message) { m.Subject = "line 2" }, refused},
		"another ordering key": {func(m *yekbar.Message) { m.OrderingKey = "ann" }, refused},
		"the same message":     {func(*yekbar.Message) {}, ""},
		"another topic":        {func(m *yekbar.Message) { m.Topic, m.Type = "bills", "due" }, ""},
		"another source":       {func(m *yekbar.Message) { m.Source, m.Type = "till", "paid" }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := memtest.New()
			box := must.Get(outbox.New(s, outbox.Config{}))
			second := placed()
			c.change(second)

			inOneCall := func(ctx context.Context, tx *memstore.Tx) error { return box.Add(ctx, tx, placed(), second) }
			inTwoCalls := func(ctx context.Context, tx *memstore.Tx) error {
				return cmp.Or(box.Add(ctx, tx, placed()), box.Add(ctx, tx, second))
			}
			wantRefusal(t, s.InTx(t.Context(), inOneCall), c.refusal)
			wantRefusal(t, s.InTx(t.Context(), inTwoCalls), c.refusal)
			if c.refusal == "" {
				wantRows(t, s, 4)
			} else {
				wantRows(t, s, 0)
			}
		})
	}
}

// Add fills in the ID, so a message that is used twice has a chosen ID the second time.
func TestAChangedMessageCantKeepItsID(t *testing.T) {
	s := memtest.New()
	box := must.Get(outbox.New(s, outbox.Config{}))
	err := s.InTx(t.Context(), func(ctx context.Context, tx *memstore.Tx) error {
		m := &yekbar.Message{Topic: "orders", Payload: []byte("tea")}
		must.Succeed(t, box.Add(ctx, tx, m))
		m.Payload = []byte("milk")
		return box.Add(ctx, tx, m)
	})
	wantRefusal(t, err, "give each message its own ID")
}

func TestAnIDIsFreeAfterARollbackAndInAnotherTransaction(t *testing.T) {
	s := memtest.New()
	box := must.Get(outbox.New(s, outbox.Config{}))
	rejected := placed()
	rejected.Type = "rejected"

	must.Succeed(t, s.InTx(t.Context(), func(ctx context.Context, tx *memstore.Tx) error {
		return cmp.Or(tx.Savepoint("try"), box.Add(ctx, tx, placed()), tx.RollbackTo("try"), box.Add(ctx, tx, rejected))
	}))
	must.Succeed(t, s.InTx(t.Context(), func(ctx context.Context, tx *memstore.Tx) error { return box.Add(ctx, tx, placed()) }))
	wantRows(t, s, 2)
}

// A handling is a message for a consumer, and the message that its handler adds.
type handling struct {
	consumer string
	in, out  yekbar.Message
}

// run gives each handling a new consumer and a new Outbox.
func (h handling) run(t *testing.T, s *memtest.Store, c outbox.Config) ([]yekbar.Warning, error) {
	box := must.Get(outbox.New(s, c))
	consumer := must.Get(yekbar.NewConsumer(h.consumer, s, func(ctx context.Context, tx *memstore.Tx, _ *yekbar.Message) error {
		out := h.out
		out.Topic = cmp.Or(out.Topic, "prices")
		return box.Add(ctx, tx, &out)
	}, yekbar.Config{Logger: slog.New(slog.DiscardHandler)}))
	_, err := consumer.Process(t.Context(), &h.in)
	return consumer.Warnings(), err
}

func TestChosenIDsOfTwoHandlers(t *testing.T) {
	type m = yekbar.Message
	const borrowed, twoSenders = "Leave the ID empty", "set outbox.Config.Source. If they are two, set Message.Source"
	east, west := m{Source: "east", ID: "7"}, m{Source: "west", ID: "7"}
	shop := outbox.Config{Source: "shop"}

	for name, c := range map[string]struct {
		first, second handling
		config        outbox.Config
		refusal       string
		warns         bool
	}{
		"two tills, and m.ID":                {first: handling{"a", east, m{ID: "7"}}, second: handling{"a", west, m{ID: "7"}}, refusal: borrowed},
		"two tills, two consumers, and m.ID": {first: handling{"a", east, m{ID: "7"}}, second: handling{"b", west, m{ID: "7"}}, config: shop, refusal: borrowed},
		"two tills, and m.ID with a prefix":  {first: handling{"a", east, m{ID: "bill-7"}}, second: handling{"a", west, m{ID: "bill-7"}}, warns: true},
		"two tills, and m.ID with m.Source":  {first: handling{"a", east, east}, second: handling{"a", west, west}},
		"an ID that contains m.ID by chance": {first: handling{"a", m{ID: "3"}, m{ID: "welcome/7"}}, second: handling{"a", east, m{ID: "welcome/7"}}},
		"one message for two consumers":      {first: handling{"a", east, m{ID: "7"}}, second: handling{"b", east, m{ID: "7"}}, config: shop},

		"two consumers, and one ID":      {first: handling{"a", east, m{ID: "priced/S1"}}, second: handling{"b", west, m{ID: "priced/S1", Payload: []byte("5")}}, refusal: twoSenders},
		"two consumers pass one message": {first: handling{"a", east, m{ID: "7"}}, second: handling{"b", east, m{ID: "7"}}, refusal: twoSenders},
		"with Config.Source":             {first: handling{"a", east, m{ID: "priced/S1"}}, second: handling{"b", west, m{ID: "priced/S1"}}, config: shop},
		"with Message.Source":            {first: handling{"a", east, m{ID: "priced/S1", Source: "a"}}, second: handling{"b", west, m{ID: "priced/S1", Source: "b"}}},
		"with two IDs":                   {first: handling{"a", east, m{ID: "priced/S1"}}, second: handling{"b", west, m{ID: "sold/S1"}}},
		"with two topics":                {first: handling{"a", east, m{ID: "priced/S1"}}, second: handling{"b", west, m{ID: "priced/S1", Topic: "audit"}}},
		"with derived IDs":               {first: handling{"a", east, m{}}, second: handling{"b", east, m{}}},
		"with m.ID for two messages":     {first: handling{"a", east, m{ID: "7", Type: "packed"}}, second: handling{"b", east, m{ID: "7", Type: "billed"}}},
		"one consumer, and one ID":       {first: handling{"a", east, m{ID: "priced/S1"}}, second: handling{"a", west, m{ID: "priced/S1"}}},
	} {
		t.Run(name, func(t *testing.T) {
			s := memtest.New()
			must.Get(c.first.run(t, s, c.config))

			warnings, err := c.second.run(t, s, c.config)
			wantRefusal(t, err, c.refusal)
			if len(warnings) > 0 != c.warns {
				t.Errorf("got the warnings %v", warnings)
			}
			if c.refusal == "" {
				wantRows(t, s, 2)
				return
			}

			// A replay is refused too.
			_, err = c.second.run(t, s, c.config)
			wantRefusal(t, err, c.refusal)
			wantRows(t, s, 1)
		})
	}
}
