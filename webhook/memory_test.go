package webhook

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

func liveBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// This test measures memory, so it is not parallel.
func TestABodyIsInMemoryOnce(t *testing.T) {
	const requests = 16
	event := fmt.Sprintf(`{"specversion":"1.0","id":"%%d","source":"shop","type":"order","data":{"note":"%s"}}`, strings.Repeat("x", 1_000_000))

	for name, test := range map[string]struct {
		format            Format
		contentType, body string
	}{
		"Stripe":           {Stripe, "application/json", event},
		"structured event": {CloudEvents, "application/cloudevents+json", event},
		"batch":            {CloudEvents, batchType, "[" + event + "]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := must.Get(New(Config{Topic: "t", Format: test.format, Unsigned: "a test", Logger: slog.New(slog.DiscardHandler)}))
			before := liveBytes()
			check := func(when string) {
				if copies := float64(liveBytes()-before) / float64(requests*len(event)); copies > 1.3 {
					t.Errorf("%s: each body is in memory %.1f times %s", name, copies, when)
				}
			}

			var senders sync.WaitGroup
			for i := range requests {
				senders.Go(func() {
					// A real request doesn't keep the bytes that were read from it.
					start, rest, _ := strings.Cut(test.body, "%d")
					body := io.MultiReader(strings.NewReader(fmt.Sprint(start, i)), strings.NewReader(rest))
					r := httptest.NewRequest(http.MethodPost, "/", body)
					r.Header.Set("Content-Type", test.contentType)
					s.ServeHTTP(httptest.NewRecorder(), r)
				})
			}
			synctest.Wait()
			check("while it waits")

			deliveries := must.Get(s.Receive(t.Context(), requests))
			check("after Receive")
			if len(deliveries) != requests || len(must.Get(deliveries[0].Message()).Payload) < 1_000_000 {
				t.Errorf("%s: got %d deliveries, want %d with their payloads", name, len(deliveries), requests)
			}

			if err := s.Close(t.Context()); err != nil {
				t.Error(err)
			}
			senders.Wait()
		})
	}
}
