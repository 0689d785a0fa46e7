package coretest

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func allHeaders(m *yekbar.Message) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, m.ID, m.Header)))
}

func idOfAllHeaders(m *yekbar.Message) (source, id string, err error) { return "", allHeaders(m), nil }

// fromOrigin returns a message as today's adapters give it. Without an origin, it is as before the header.
func fromOrigin(id, origin string) *yekbar.Message {
	m := withPayload(id, "")
	if origin != "" {
		m.Header.Add(yekbar.OriginHeader, origin)
	}
	return m
}

func TestAClaimFromBeforeTheOriginHeaderIsFound(t *testing.T) {
	for name, config := range map[string]yekbar.Config{
		"ID":          {ID: idOfAllHeaders},
		"Scope":       {Scope: allHeaders},
		"Fingerprint": {Fingerprint: func(m *yekbar.Message) []byte { return []byte("\x80" + allHeaders(m)[:16]) }},
	} {
		store := memtest.New()
		c := must.Get(yekbar.NewConsumer("c", store, logsIDs, config))
		for _, id := range []string{"a", "b", "c", "d"} {
			must.Get(c.Process(t.Context(), fromOrigin(id, "")))
		}

		must.Get(c.FindClaim(t.Context(), fromOrigin("a", "eu")))
		must.Get(c.Process(t.Context(), fromOrigin("a", "eu")))
		for _, r := range c.ProcessBatch(t.Context(), []*yekbar.Message{fromOrigin("b", "eu"), fromOrigin("e", "eu")}) {
			must.Succeed(t, r.Err)
		}

		parked := &yekbar.HeldMessage{Consumer: "c", State: yekbar.StateParked, Message: *fromOrigin("c", "eu")}
		parked.MessageID = must.Get(c.Identify(&parked.Message)).MessageID
		must.Get(store.Hold(t.Context(), parked, storage.AnyVersion))
		must.Get(c.ProcessHeld(t.Context(), parked))

		inOwnTx := must.Get(c.ClaimTx(t.Context(), must.Get(store.Begin(t.Context())), fromOrigin("d", "eu")))
		if log, _ := store.Get("log"); string(log) != "abcde" || inOwnTx.Outcome != yekbar.Duplicate {
			t.Errorf("%s: applied %q, want abcde; ClaimTx says %v", name, log, inOwnTx.Outcome)
		}
	}
}

func TestOnlyAKeyOverAllHeadersHasASecondClaim(t *testing.T) {
	for name, c := range map[string]struct {
		config  yekbar.Config
		applied string
		claims  int
	}{
		"all headers":            {yekbar.Config{ID: idOfAllHeaders}, "aa", 3},
		"ScopeOrigin":            {yekbar.Config{Scope: yekbar.ScopeOrigin}, "aa", 2},
		"the header by its name": {yekbar.Config{Scope: func(m *yekbar.Message) string { return m.Header.Get(yekbar.OriginHeader) }}, "aa", 2},
		"no header":              {yekbar.Config{ID: yekbar.FirstID(yekbar.IDFromTransport)}, "a", 1},
	} {
		store := memtest.New()
		c.config.IgnoreOrigins = true
		consumer := must.Get(yekbar.NewConsumer("c", store, logsIDs, c.config))
		for _, origin := range []string{"eu", "us", "eu"} {
			must.Get(consumer.Process(t.Context(), fromOrigin("a", origin)))
		}
		if log, _ := store.Get("log"); string(log) != c.applied || store.Claims() != c.claims {
			t.Errorf("%s: applied %q with %d claims, want %q with %d", name, log, store.Claims(), c.applied, c.claims)
		}
	}
}
