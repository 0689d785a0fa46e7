package coretest

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func isCreated(m *yekbar.Message) bool { return string(m.Payload) == "created" }

// logsIDs appends the ID of each message to the key "log". It fails for the payload "fails".
func logsIDs(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	if string(m.Payload) == "fails" {
		return errors.New("not now")
	}
	log, _ := tx.Get("log")
	return tx.Put("log", append(log, m.ID...))
}

func TestReplacingClaimsKeepsTheOrderOfABatch(t *testing.T) {
	store := memtest.New()
	c := must.Get(yekbar.NewConsumer("c", store, logsIDs, yekbar.Config{Ignore: isCreated}))
	var batch []*yekbar.Message
	for _, id := range []string{"d", "c", "b", "a"} {
		must.Get(c.Process(t.Context(), withPayload(id, "created")))
		batch = append(batch, &yekbar.Message{ID: id, OrderingKey: "k"})
	}
	batch[2].Payload = []byte("fails")

	results := c.ProcessInOrder(t.Context(), batch)
	if log, _ := store.Get("log"); string(log) != "dc" || !errors.Is(results[3].Err, yekbar.ErrBehind) {
		t.Errorf("applied %q, want dc, and the last one behind: %v", log, results)
	}
}

// A release may ignore the messages that another program has applied, and a later one may drop that rule.
func TestAnIgnoredMessageItselfStaysADuplicate(t *testing.T) {
	store, m := memtest.New(), withPayload("1", "created")
	must.Get(must.Get(yekbar.NewConsumer("c", store, logsIDs, yekbar.Config{Ignore: isCreated})).Process(t.Context(), m))

	r, err := must.Get(yekbar.NewConsumer("c", store, logsIDs, yekbar.Config{})).Process(t.Context(), m)
	if r.Outcome != yekbar.Duplicate || r.Value != nil {
		t.Errorf("got %+v and %v, want a duplicate without a value", r, err)
	}
}

func TestABatchHandlerMayIgnoreATypeWithoutAnEntity(t *testing.T) {
	handler := func(_ context.Context, _ *memstore.Tx, ms []*yekbar.Message) error {
		if i := slices.IndexFunc(ms, func(m *yekbar.Message) bool { return m.Type == "ping" }); i >= 0 {
			return &yekbar.BatchError{Index: i, Err: yekbar.ErrIgnored}
		}
		return nil
	}
	c := must.Get(yekbar.NewBatchConsumer("c", memtest.New(), handler, yekbar.Config{Type: yekbar.FromJSON("0"), Entity: yekbar.EntityFromJSON("1", "2")}))

	rs := c.ProcessBatch(t.Context(), []*yekbar.Message{withPayload("1", `["ping"]`), withPayload("2", `["paid"]`), withPayload("3", `["paid", "a", 1]`)})
	if !rs[0].Ignored || !yekbar.IsPermanent(rs[1].Err) || rs[2].Outcome != yekbar.Applied {
		t.Errorf("got %+v, want ignored, dead and applied", rs)
	}
}
