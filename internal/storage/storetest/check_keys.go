package storetest

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

// The key has a byte that no text column takes.
var (
	aKey     = sqlvalue.Key{Text: "session \xff"}
	aSubject = sqlvalue.Key{Text: "car", Subject: true}
)

// keyedClaims returns claims of messages with aKey and aSubject.
func keyedClaims(ids ...string) []yekbar.Claim {
	claims := claimsOf(ids...)
	for i := range claims {
		claims[i].OrderingKey = aKey.Text
		claims[i].Subject = aSubject.Text
	}
	return claims
}

func withKeys(h *yekbar.HeldMessage) *yekbar.HeldMessage {
	h.Message.OrderingKey = aKey.Text
	h.Message.Subject = aSubject.Text
	return h
}

func (e *env[Tx]) applyKeyed(ids ...string) {
	e.Helper()
	if _, err := e.settle(keyedClaims(ids...), e.adds()); err != nil {
		e.Fatalf("Attempt returned error %v", err)
	}
}

// wantKeyed compares the links of a key, newest first. A message of the outbox is written as "topic:ID".
func (e *env[Tx]) wantKeyed(key sqlvalue.Key, want ...string) {
	e.Helper()
	var got []string
	for _, l := range get(e, "KeyLinks", func() ([]trail.KeyLink, error) { return e.trail().KeyLinks(e.ctx, key, 100) }) {
		switch {
		case l.At.IsZero():
			e.Errorf("the key link %+v has no time", l)
		case l.InOutbox:
			got = append(got, l.Name+":"+l.MessageID)
		case l.Name == suite:
			got = append(got, l.MessageID)
		}
	}
	if !slices.Equal(got, want) {
		e.Errorf("the key %q leads to %q, want %q", key.Text, got, want)
	}
}

func keysCommit[Tx any](plain *env[Tx]) {
	e := plain.linked()
	if !plain.trail().WritesLinks() {
		plain.applyKeyed("off")
	}
	_, err := e.settle(keyedClaims("failed"), e.failing())
	e.wantError(err, errBusiness)
	e.wantKeyed(aKey)

	e.applyKeyed("a")
	e.applyKeyed("a", "b", "c") // the duplicate gets no second link
	e.mustPlan("planner", withKeys(planned("effect")))
	e.apply("second planner", func(ctx context.Context, tx Tx, _ []int) error {
		_, err := e.plan(ctx, tx, withKeys(planned("effect")), longWait)
		return err
	})
	e.mail("sender", letter("sent", aKey.Text), letter("other", "another key"), letter("none", ""))
	e.apply("claimer", func(ctx context.Context, tx Tx, _ []int) error {
		return e.inSession(tx, func(s storage.Session) error {
			_, err := s.Claim(ctx, keyedClaims("inner")[0])
			return err
		})
	})

	e.wantKeyed(aKey, "inner", "orders:sent", "effect", "c", "b", "a")
	e.wantKeyed(aSubject, "inner", "effect", "c", "b", "a")
	e.wantKeyed(sqlvalue.Key{Text: aSubject.Text})

	newest := get(e, "KeyLinks", func() ([]trail.KeyLink, error) { return e.trail().KeyLinks(e.ctx, aKey, 1) })
	if len(newest) != 1 || newest[0].MessageID != "inner" {
		e.Errorf("KeyLinks with a limit of 1 returned %+v, want the newest link", newest)
	}

	// Earlier releases read these two, and would take a key link for a message of the outbox.
	e.wantLinks(e.trail().Links, []string{"a", aKey.Text, aSubject.Text})
	e.wantLinks(e.trail().Consequences, []string{"a", aKey.Text, aSubject.Text})
}

func keysOfHeld[Tx any](plain *env[Tx]) {
	e := plain.linked()
	get(e, "Hold", func() (bool, error) {
		return e.backend.Hold(e.ctx, withKeys(held("unlinked", yekbar.StateDead, yekbar.ReasonAttempts)), storage.Unclaimed)
	})
	get(e, "EraseKeyLinks", func() (int, error) { return e.eraser().EraseKeyLinks(e.ctx, aKey.Text, "", 10) })

	linked, err := storage.Of(e.Store)
	if err != nil {
		e.Fatal(err)
	}
	e.hold(linked, withKeys(held("dead", yekbar.StateDead, yekbar.ReasonAttempts)))
	get(e, "ParkAll", func() ([]yekbar.Claimed, error) {
		return linked.ParkAll(e.ctx, []*yekbar.HeldMessage{withKeys(dueAtOnce("parked"))}, longWait)
	})
	e.wantKeyed(aKey, "parked", "dead")

	// A message may be held for longer than links are kept. So applying it links it again.
	fromParked := keyedClaims("parked")
	fromParked[0].FromParked = true
	get(e, "Attempt", func() ([]yekbar.Claimed, error) { return e.settle(fromParked, e.adds()) })
	e.wantKeyed(aKey, "parked", "parked", "dead")

	wantHeld := func(key string, orSubject bool, limit int, want ...string) {
		e.Helper()
		var got []string
		for _, k := range get(e, "HeldWithKey", func() ([]trail.ClaimKey, error) { return e.trail().HeldWithKey(e.ctx, key, orSubject, limit) }) {
			got = append(got, k.Key)
		}
		if !slices.Equal(got, want) {
			e.Errorf("HeldWithKey(%q, %v, %d) returned %q, want %q", key, orSubject, limit, got, want)
		}
	}
	wantHeld(aKey.Text, false, 10, "dead", "unlinked")
	wantHeld(aSubject.Text, true, 1, "dead")
	wantHeld(aSubject.Text, false, 10)
}

func keysOfUndone[Tx any](plain *env[Tx]) {
	e := plain.linked()
	claims := keyedClaims("bad", "good")
	undone := false
	_, err := e.settle(claims, func(ctx context.Context, tx Tx, _ []int) error {
		return e.inSession(tx, func(s storage.Session) error {
			if u, ok := s.(storage.UndoSession); ok {
				undone, _ = u.Undoable(ctx, claims[0], func() error { return errBusiness }) // it returns errBusiness
			}
			return nil
		})
	})
	if err != nil {
		e.Fatalf("Attempt returned error %v", err)
	}
	if !undone {
		e.lacks("storage.UndoSession")
	}
	e.wantKeyed(aKey, "good")
}

func keysOfStatements[Tx any](plain *env[Tx]) {
	e := plain.linked()
	s := e.statements()
	add := []yekbar.Statement{e.Instance.Statements.Add("n", 1)}
	fail := []yekbar.Statement{atLeast(1, e.Instance.Statements.Update("nobody", 1))}

	if _, err := e.send(s, keyedClaims("failed"), fail); err == nil {
		e.Error("a statement that changes too few rows returned no error")
	}
	for range 2 {
		get(e, "AttemptStatements", func() ([]yekbar.Claimed, error) { return e.send(s, keyedClaims("a"), add) })
	}
	get(e, "AttemptStatements", func() ([]yekbar.Claimed, error) { return e.send(s, keyedClaims("a", "b"), add, add) })

	e.wantKeyed(aKey, "b", "a")
	e.wantCounter("n", 2)
}

func keysErased[Tx any](plain *env[Tx]) {
	e := plain.linked()
	e.applyKeyed("a", "b", "c", "d")
	e.mail("sender", letter("a", aKey.Text), letter("waiting", aKey.Text), letter("kept", aKey.Text))

	e.erase(erasure.Trace{Place: erasure.InConsumer, Consumer: suite, MessageID: "a"}, false)
	e.erase(e.traces(erasure.Query{ID: "waiting"}, 1)[0], true)
	e.wantKeyed(aKey, "orders:kept", "d", "c", "b")
	e.wantKeyed(aSubject, "d", "c", "b")

	wantErased := func(consumer string, want int) {
		e.Helper()
		if n := get(e, "EraseKeyLinks", func() (int, error) { return e.eraser().EraseKeyLinks(e.ctx, aKey.Text, consumer, 2) }); n != want {
			e.Errorf("EraseKeyLinks for consumer %q deleted %d links, want %d", consumer, n, want)
		}
	}
	wantErased("another consumer", 0)
	wantErased(suite, 2)
	wantErased(suite, 1)
	e.wantKeyed(aKey, "orders:kept")
	wantErased("", 1)
	e.wantKeyed(aKey)
	e.wantKeyed(aSubject, "d", "c", "b")

	e.later(trail.KeepLinks + time.Hour)
	get(e, "PruneLinks", func() (int, error) { return e.trail().PruneLinks(e.ctx, 100) })
	e.wantKeyed(aSubject)
}
