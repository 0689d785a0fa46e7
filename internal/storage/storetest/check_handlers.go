package storetest

import (
	"context"
	"log/slog"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// These checks run a consumer with each kind of handler.

func handlerChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "handlers: a held message also claims the ID that it has now", run: heldClaimsPresentID[Tx], single: true},
		{name: "handlers: an ignored message raises no version", run: ignoredRaisesNothing[Tx]},
		{name: "handlers: a session shows ties, and whether it was used", run: sessionShowsMistakes[Tx]},
	}
}

// eachHandler calls test with a consumer for each kind of handler. The handler adds 1 to the counter
// that has the consumer's name. It ignores a message whose payload ends with "ignored".
func (e *env[Tx]) eachHandler(c yekbar.Config, test func(*yekbar.Consumer[Tx])) {
	c.Timeout = patience
	c.AlwaysShare = true
	c.Logger = slog.New(slog.DiscardHandler)

	run := func(consumer *yekbar.Consumer[Tx], err error) {
		if err != nil {
			e.Fatal(err)
		}
		test(consumer)
	}
	ignoreIfAsked := func(m *yekbar.Message) error {
		if strings.HasSuffix(string(m.Payload), "ignored") {
			return yekbar.ErrIgnored
		}
		return nil
	}
	count := func(ctx context.Context, tx Tx, m *yekbar.Message, name string) error {
		if err := ignoreIfAsked(m); err != nil {
			return err
		}
		return e.Add(ctx, tx, name, 1)
	}

	run(yekbar.NewResultConsumer("result", e.Store, func(ctx context.Context, tx Tx, m *yekbar.Message) ([]byte, error) {
		return []byte("done"), count(ctx, tx, m, "result")
	}, c))

	run(yekbar.NewBatchConsumer("batch", e.Store, func(ctx context.Context, tx Tx, ms []*yekbar.Message) error {
		for i, m := range ms {
			if err := count(ctx, tx, m, "batch"); err != nil {
				return &yekbar.BatchError{Index: i, Err: err}
			}
		}
		return nil
	}, c))

	if _, hasStatements := yekbar.Find[storage.StatementStore](e.Store); hasStatements && c.Entity == nil {
		run(yekbar.NewStatementConsumer("statement", e.Store, func(_ context.Context, m *yekbar.Message) ([]yekbar.Statement, error) {
			return []yekbar.Statement{e.Instance.Statements.Add("statement", 1)}, ignoreIfAsked(m)
		}, c))
	}
}

func heldClaimsPresentID[Tx any](e *env[Tx]) {
	e.eachHandler(yekbar.Config{}, func(c *yekbar.Consumer[Tx]) {
		park := func(under, payload string) *yekbar.HeldMessage {
			return e.park(under, 0, func(h *yekbar.HeldMessage) {
				h.Consumer = c.Name()
				h.Message = *versioned(payload)
				h.Fingerprint = nil
			})
		}
		want := func(h *yekbar.HeldMessage, outcome string) {
			r, err := c.ProcessHeld(e.ctx, h)
			e.wantStep(versionStep{c.Name() + ": " + h.MessageID, outcome}, r, err)
			// A worker takes a missing claim for a restore.
			get(e, "Claim", func() (yekbar.Claimed, error) { return e.backend.Claim(e.ctx, c.Name(), h.MessageID) })
		}

		// Three copies that are held under different IDs take effect once.
		want(park(messageids.Held([]byte("1")), "a"), "applied")
		want(park(messageids.Held([]byte("2")), "a"), "duplicate")
		want(park("former|a", "a"), "duplicate")

		// A copy that is parked under the present ID ends in the same transaction.
		waiting := park("b", "b")
		want(park("former|b", "b"), "applied")
		want(waiting, "duplicate")

		// A discarded message doesn't claim its present ID, so a later delivery is applied.
		discarded := park("former|c", "c")
		e.done("Discard", func() error {
			return e.backend.Discard(e.ctx, c.Name(), discarded.MessageID, storage.AnyVersion, someone)
		})
		want(discarded, "duplicate")

		e.wantSteps(c, versionStep{"a", "duplicate"}, versionStep{"b", "duplicate"}, versionStep{"c", "applied"}, versionStep{"ignored", "applied"})
		e.wantCounter(c.Name(), 3)
		if left := e.list(yekbar.HeldFilter{Consumer: c.Name()}); len(left) > 0 {
			e.Errorf("%s: message %q is still held", c.Name(), left[0].MessageID)
		}
	})
}

func ignoredRaisesNothing[Tx any](e *env[Tx]) {
	e.eachHandler(yekbar.Config{Entity: entityOfWords}, func(c *yekbar.Consumer[Tx]) {
		e.wantSteps(c, versionStep{"a 9 ignored", "applied"}, versionStep{"a 1", "applied"}, versionStep{"a 9 ignored", "duplicate"})

		steps := []versionStep{{"a 8 ignored", "applied"}, {"b 2", "applied"}, {"a 7 ignored", "applied"}, {"a 3", "applied"}, {"a 2", "outdated"}}
		var ms []*yekbar.Message
		for _, s := range steps {
			ms = append(ms, versioned(s.payload))
		}
		for i, r := range c.ProcessBatch(e.ctx, ms) {
			e.wantStep(steps[i], r.Result, r.Err)
		}
		e.wantCounter(c.Name(), 3)
		e.wantEntities(c.Name(), "", 9, "a 3 a/3", "b 2 b/2")
	})
}

// sessionShowsMistakes checks that a session reports ties and the use of its transaction. The
// consumer's warnings depend on both.
func sessionShowsMistakes[Tx any](e *env[Tx]) {
	_, err := e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, _ []int) error {
		s, err := storage.Bind(e.Store, tx)
		if err != nil {
			return err
		}

		used := s.WatchUse()
		err = e.Add(ctx, tx, "n", 1)
		// A store that can't see statements must always report a use.
		falseUse := s.WatchUse()() && !e.fixture.Unguarded
		if !used() || falseUse {
			e.Errorf("WatchUse reports %v after a statement, and %v without one", used(), s.WatchUse()())
		}
		return err
	})
	if err != nil {
		e.Fatalf("Attempt returned error %v, want none", err)
	}

	e.eachHandler(yekbar.Config{Entity: entityOfWords}, func(c *yekbar.Consumer[Tx]) {
		for _, payload := range []string{"a 1", "a 1", "b 1", "a 2", "a 1 late", "a 2 ignored", "a 2 tied"} {
			r, err := c.Process(e.ctx, versioned(payload))
			wantTie := payload == "a 2 tied"
			warned := len(c.Warnings()) > 0
			asWanted := r.Tied == wantTie && warned == wantTie
			if err != nil || !asWanted {
				e.Errorf("%s: message %q has Tied %v, error %v and the warnings %q", c.Name(), payload, r.Tied, err, c.Warnings())
			}
		}
	})
}
