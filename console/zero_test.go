package console

import (
	"context"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// runAndStop runs a service with an effect and an HTTP handler for a minute.
func (l *lab) runAndStop(scalesToZero bool) {
	quiet := slog.New(slog.DiscardHandler)
	charge := must.Get(effect.New("charge", l.store, effect.HTTP{}.Do, nil, effect.Config{}))
	caller := must.Get(charge.Worker(worker.Config{ScalesToZero: scalesToZero, Logger: quiet}))
	orders := must.Get(httpkey.New("orders", l.store, func(http.ResponseWriter, *http.Request, *memstore.Tx) error { return nil },
		httpkey.Config{Caller: func(*http.Request) string { return "ada" }, Logger: quiet}))

	ctx, cancel := context.WithTimeout(l.Context(), time.Minute)
	defer cancel()
	must.Succeed(l, worker.RunAll(ctx, caller, orders))
}

func TestAServiceAtZeroIsMissedOnlyWhenWorkIsOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.runAndStop(true)

		// The second call is due at once, but waits for the first one.
		for i, delay := range []time.Duration{30 * time.Minute, 0} {
			must.Get(l.store.Hold(t.Context(), &yekbar.HeldMessage{
				Consumer: "charge", MessageID: strconv.Itoa(i), State: yekbar.StateParked, Reason: yekbar.ReasonPlanned,
				Delay: delay, Ordered: true, Message: yekbar.Message{OrderingKey: "ada"},
			}, storage.AnyVersion))
		}
		wait.For(t.Context(), 32*time.Minute)
		must.Succeed(t, l.store.InTx(t.Context(), func(ctx context.Context, tx *memstore.Tx) error {
			return must.Get(outbox.New(l.store, outbox.Config{})).AddJSON(ctx, tx, "orders", "", 1)
		}))
		l.get("checks?wait=1").says("charge is scaled to zero", "orders is scaled to zero")
		l.get("").says("Nothing needs a person", "Scaled to zero").lacks("have warnings")

		wait.For(t.Context(), operate.WakeWithin)
		l.get("checks?wait=1").says("charge: no worker runs", "no relay runs")
		l.get("").says("No worker of charge runs", "No relay sends")
	})
}

func TestAServiceThatNoLongerScalesToZeroIsMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.runAndStop(true)
		l.runAndStop(false)
		wait.For(t.Context(), 10*time.Minute)
		l.get("checks?wait=1").says("start its workers")
		l.get("").says("No worker of charge runs")
	})
}

func TestUsedKeysAreNoConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.runAndStop(false)
		o := must.Get(operate.New(l.store))
		must.Get(must.Get(o.PlanPauseAll(t.Context(), true)).Apply(t.Context(), yekbar.Actor{Name: "ada", Reason: "a test"}))

		for _, address := range []string{"checks?wait=1", "", "audit"} {
			l.get(address).says("orders").lacks("used-keys")
		}
		if s := must.Get(o.Status(t.Context(), operate.StatusOptions{})); len(s.Consumers) != 2 {
			t.Errorf("the status has %d consumers, want charge and orders", len(s.Consumers))
		}
		if _, err := o.Known(t.Context(), "unheard-of"); strings.Contains(err.Error(), "used-keys") {
			t.Error(err)
		}
	})
}
