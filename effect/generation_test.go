package effect_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
)

// A till takes orders as requests and as messages. It adds a message to the outbox, plans a
// charge and adds another message, all without IDs.
type till struct {
	lab
	shop     *httpkey.Handler[tx]
	consumer *yekbar.Consumer[tx]
	noCharge bool
	ids      []string // of the last order: the first message, the charge, the second message
	first    string   // the ID that released versions give its charge
	identity string   // of its request or message
	log      strings.Builder
}

func newTill(t *testing.T, store *memtest.Store) *till {
	s := &till{lab: lab{t, store}}
	charges := s.effect((&bank{}).charge, nil, effect.Config{Consumer: yekbar.Config{Logger: slog.New(slog.NewTextHandler(&s.log, nil))}})
	box, boxErr := outbox.New(store, outbox.Config{})
	take := func(ctx context.Context, tx tx, m *yekbar.Message) error {
		before, charge, after := &yekbar.Message{Topic: "taken"}, &yekbar.Message{Payload: m.Payload}, &yekbar.Message{Topic: "planned"}
		err := box.Add(ctx, tx, before)
		if !s.noCharge {
			err = errors.Join(err, charges.Plan(ctx, tx, charge))
		}
		err = errors.Join(err, box.Add(ctx, tx, after))
		session, _ := store.Bind(tx)
		installation, _ := session.(storage.Session).Installation(ctx)
		cause, _ := yekbar.CauseFrom(ctx)
		s.identity = cause.MessageID
		s.ids, s.first = []string{before.ID, charge.ID, after.ID}, messageids.Derive(installation, cause.Consumer, cause.MessageID, "effect", name, "", "", "0")
		return err
	}
	var shopErr, err error
	s.shop, shopErr = httpkey.New("shop", store, func(_ http.ResponseWriter, r *http.Request, tx tx) error {
		body, _ := io.ReadAll(r.Body)
		return take(r.Context(), tx, &yekbar.Message{Payload: body})
	}, httpkey.Config{Caller: httpkey.Anyone, NoMinutes: true}) // they would be written for a month of virtual time
	s.consumer, err = yekbar.NewConsumer("orders", store, take, yekbar.Config{Retention: time.Hour})
	if err = errors.Join(boxErr, shopErr, err); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *till) request(body string) []string {
	s.Helper()
	r, w := httptest.NewRequest(http.MethodPost, "/orders", strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Idempotency-Key", "k")
	s.shop.ServeHTTP(w, r)
	if w.Code != http.StatusOK || w.Header().Get("Idempotency-Replayed") != "" {
		s.Fatalf("the request did not take effect: %d %v %s", w.Code, w.Header(), w.Body)
	}
	return s.ids
}

func (s *till) message(payload string) []string {
	s.Helper()
	if r, err := s.consumer.Process(s.Context(), &yekbar.Message{ID: "m", Payload: []byte(payload)}); err != nil || r.Outcome != yekbar.Applied {
		s.Fatalf("the message did not take effect: %v, %v", r.Outcome, err)
	}
	return s.ids
}

// pass lets time pass while old keys and claims are pruned.
func (s *till) pass(d time.Duration) {
	ctx, stop := context.WithTimeout(s.Context(), d)
	defer stop()
	go func() { _ = s.shop.Run(ctx) }()
	for ; ctx.Err() == nil; <-time.After(10 * time.Minute) {
		_, _ = s.store.Watermark(ctx, "orders", time.Hour)
		_, _, _ = s.store.Prune(ctx, "orders", 10)
	}
}

// A key or a message that comes again after its claim was pruned takes effect wholly. After
// a failover that has lost its COMMIT, it gets the same IDs.
func TestAPrunedMessageGetsOtherIDs(t *testing.T) {
	for name, c := range map[string]struct {
		order    func(*till, string) []string
		noCharge bool
		differ   []int // indices of till.ids
	}{
		"a request":                  {(*till).request, false, []int{0, 1, 2}},
		"a request without a charge": {(*till).request, true, []int{0, 2}},
		"a message":                  {(*till).message, false, []int{1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, seen := newTill(t, memtest.New()), map[string]bool{}
				s.pass(25 * time.Hour) // there is a watermark from the start
				for n, body := range []string{"10", "10", "99"} {
					standby := newTill(t, s.store.Backup())
					s.noCharge, standby.noCharge = c.noCharge, c.noCharge
					ids := c.order(s, body)
					if n == 0 && !c.noCharge && ids[1] != s.first {
						t.Errorf("the first charge has the ID %s, and had %s in released versions", ids[1], s.first)
					}
					for _, i := range c.differ {
						if seen[ids[i]] {
							t.Errorf("order %d has an earlier order's ID at index %d", n+1, i)
						}
						seen[ids[i]] = true
					}
					s.pass(25 * time.Hour)
					if again := c.order(standby, body); !slices.Equal(again, ids) {
						t.Errorf("order %d has the IDs %q, and %q after a failover", n+1, ids, again)
					}
				}
				if held, _ := s.store.CountHeld(t.Context(), "charge"); !c.noCharge && held.Parked != 3 {
					t.Errorf("three orders have planned %d charges", held.Parked)
				}
			})
		})
	}
}

// A claim that a person has deleted was not pruned. Its charge is not made again.
func TestAForgottenMessageKeepsItsIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTill(t, memtest.New())
		s.pass(25 * time.Hour)
		for consumer, order := range map[string]func(string) []string{"shop": s.request, "orders": s.message} {
			ids := order("10")
			s.pass(20 * time.Minute)
			if err := s.store.Forget(t.Context(), consumer, s.identity, person); err != nil {
				t.Fatal(err)
			}
			s.log.Reset()
			if again := order("10"); !slices.Equal(again, ids) || !strings.Contains(s.log.String(), fmt.Sprint("effect_message=", ids[1])) {
				t.Errorf("%s: the IDs were %q, and are %q; the log has %q", consumer, ids, again, s.log.String())
			}
		}
	})
}

// The marks of keys are pruned too.
func TestMarksOfKeysArePruned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTill(t, memtest.New())
		s.noCharge = true
		ids := s.request("10")
		s.pass(32 * 24 * time.Hour)
		if again := s.request("10"); !slices.Equal(again, ids) {
			t.Errorf("after 32 days the key is still known: the IDs were %q, and are %q", ids, again)
		}
	})
}
