package console

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func TestNewReportsAllProblems(t *testing.T) {
	_, err := New(struct{}{}, Config{TraceURL: "javascript:alert({id})", ShowFields: []string{""}, ReadTimeout: -1})
	for _, want := range []string{"is no store", "Config.User", "Config.TraceURL", "Config.ShowFields", "Config.ReadTimeout"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v doesn't say %q", err, want)
		}
	}
}

func TestAWrongParameterGetsAClearPage(t *testing.T) {
	l := newLab(t, Config{})
	l.manyDead(1)
	l.undeliverable(yekbar.Message{ID: "out", Topic: "mail"}, "too large")
	for address, want := range map[string]string{
		"?hours=2":                        "400 hours is 2. It must be one of: 3, 1, 24.",
		"?lang=de":                        "400 lang is de",
		"?a=%zz":                          "400 The address is damaged",
		"failures?state=applied":          "400 state is applied",
		"failures?after=-1":               "400 It must be a whole number",
		"failures?since=soon":             "400 since is soon",
		"failures?consumer=nobody":        "404 no consumer or effect nobody",
		"failures?cause=1&of=inventory":   "200 No message has this cause any more",
		"consumer":                        "400 name is missing",
		"message?id=+":                    "400 Enter the ID",
		"message?id=nothing":              "200 No consumer has a claim of this ID",
		"message?id=+order-0%0A":          "200 inventory has not applied it",
		"message?id=a&position=99":        "200 no message has position 99",
		"message?id=a&position=1":         "200 has another message",
		"message?id=a%00":                 "400 No ID or name has such bytes",
		"message?id=a&position=1e99":      "400 position is 1e99",
		"replay":                          "400 batch is missing",
		"replay?batch=nothing":            "404 Not found",
		"effects?state=dead":              "400 state is dead",
		"effects?effect=inventory":        "404 no effect",
		"outbox?state=parked":             "400 state is parked",
		"audit?after=9999999999999999999": "400 whole number",
		"audit?consumer=inventroy":        "404 no consumer or effect inventroy",
		"overview.html":                   "404 There is no such page",
	} {
		var status int
		_, _ = fmt.Sscan(want, &status)
		l.get(address).want(status, want[4:])
	}
}

// The overview reads only some of many dead messages, and doesn't pass their count off as exact.
func TestTheOverviewSamplesTheCauses(t *testing.T) {
	l := newLab(t, Config{})
	l.manyDead(overviewSample + 1)
	l.get("").says("2,001 messages are dead, 2,000+ of them from one cause")
	l.get("failures").says("2,001 messages of inventory")
}

func TestListsHavePages(t *testing.T) {
	l := newLab(t, Config{})
	l.manyDead(120)
	seen := map[string]int{}
	for address := "failures"; address != ""; {
		p := l.get(address)
		rows := regexp.MustCompile(`Select (order-\d+)`).FindAllStringSubmatch(p.html, -1)
		for _, row := range rows {
			seen[row[1]] += 1 + len(rows)/(pageRows+1)
		}
		address = ""
		if next := regexp.MustCompile(`<a[^>]*>Next page`).FindString(p.html); next != "" {
			address = webform.Links(next)[0]
		}
	}
	for i := range 120 {
		if id := fmt.Sprint("order-", i); seen[id] != 1 {
			t.Errorf("%s is on %d pages, or on one that is too long", id, seen[id])
		}
	}
}

// A watchedStore calls before ahead of its reads of consumers and held messages.
type watchedStore struct {
	*memtest.Store
	before func(ctx context.Context, what string) error
}

func (s watchedStore) Consumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	if err := s.before(ctx, "consumers"); err != nil {
		return nil, err
	}
	return s.Store.Consumers(ctx)
}

func (s watchedStore) ListConsumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	if err := s.before(ctx, "consumers"); err != nil {
		return nil, err
	}
	return s.Store.ListConsumers(ctx)
}

func (s watchedStore) Held(ctx context.Context, f yekbar.HeldFilter) iter.Seq2[*yekbar.HeldMessage, error] {
	if err := s.before(ctx, "held"); err != nil {
		return func(yield func(*yekbar.HeldMessage, error) bool) { yield(nil, err) }
	}
	return s.Store.Held(ctx, f)
}

func (s watchedStore) Heads(ctx context.Context, f storage.HeadFilter) iter.Seq2[*storage.Head, error] {
	if err := s.before(ctx, "held"); err != nil {
		return func(yield func(*storage.Head, error) bool) { yield(nil, err) }
	}
	return s.Store.Heads(ctx, f)
}

func (s watchedStore) Tally(ctx context.Context, f yekbar.HeldFilter, sample int) (storage.Tally, error) {
	if err := s.before(ctx, "held"); err != nil {
		return storage.Tally{}, err
	}
	return s.Store.Tally(ctx, f, sample)
}

func noChecks(context.Context) []Finding { return nil }

func TestADatabaseThatIsDownNeverLooksLikeZero(t *testing.T) {
	for name, fault := range map[string]func(context.Context) error{
		"connection refused":   func(context.Context) error { return errors.New("connection refused") },
		"not answer in time":   func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"panic: out of bounds": func(context.Context) error { panic("out of bounds") },
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, Config{})
			l.manyDead(3)
			form := l.get("failures").form("replay")
			var down atomic.Bool
			down.Store(true)
			l.serve(watchedStore{l.store, func(ctx context.Context, _ string) error {
				if down.Load() {
					return fault(ctx)
				}
				return nil
			}}, Config{Checks: noChecks})
			began := time.Now()
			for page, route := range routes() {
				if route.method == http.MethodGet && page != "checks" {
					l.get(page+"?id=order-1").want(http.StatusServiceUnavailable, "The database can’t be read", name).lacks("0", "Nothing needs", "No message")
				}
			}
			if took := time.Since(began); took > 2*time.Second {
				t.Errorf("the pages took %v", took)
			}
			l.get("checks").says()
			l.send(form).want(http.StatusServiceUnavailable, "Nothing was changed", name)
			down.Store(false)
			later(usual.shared)
			l.get("./").says("3 messages are dead")
		})
	}
}

func TestASlowReadHasItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		slow := watchedStore{l.store, func(ctx context.Context, _ string) error {
			wait.For(ctx, 3*time.Second)
			return ctx.Err()
		}}
		l.serve(slow, Config{Checks: noChecks})
		l.get("audit").want(http.StatusServiceUnavailable, "not answer in time")
		l.serve(slow, Config{Checks: noChecks, ReadTimeout: time.Minute})
		l.get("audit").says("Audit log")
	})
}

func TestViewersShareResultsAndTwoConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.manyDead(3)
		var mu sync.Mutex
		var running, most, summaries, checks int
		use := func(_ context.Context, what string) error {
			mu.Lock()
			running, most = running+1, max(most, running+1)
			if what == "checks" {
				checks++
			}
			mu.Unlock()
			later(time.Millisecond)
			mu.Lock()
			defer mu.Unlock()
			running--
			if what == "consumers" {
				summaries++
			}
			return nil
		}
		l.serve(watchedStore{l.store, use}, Config{Checks: func(ctx context.Context) []Finding { _ = use(ctx, "checks"); return nil }})
		look := func(viewers int, address func(int) string) (reads int) {
			before := summaries
			var all sync.WaitGroup
			for i := range viewers {
				all.Go(func() {
					if p := l.get(address(i)); p.status != http.StatusOK {
						t.Errorf("%s: %d", address(i), p.status)
					}
				})
			}
			all.Wait()
			return summaries - before
		}
		overview := func(int) string { return "./" }
		alone := look(1, overview)
		later(4 * time.Second)
		if reads := look(5, overview); reads != 0 {
			t.Errorf("%d reads within five seconds", reads)
		}
		later(2 * time.Second)
		if reads := look(20, overview); reads != alone || alone == 0 {
			t.Errorf("20 viewers need %d reads, one needs %d", reads, alone)
		}
		look(20, func(i int) string { return fmt.Sprint("message?id=order-", i) })
		if most != connections || checks != 1 {
			t.Errorf("%d reads ran at once, and the checks ran %d times", most, checks)
		}
		later(time.Minute)
		look(1, overview)
		if checks != 2 {
			t.Errorf("the checks ran %d times in two minutes", checks)
		}
	})
}

func TestSlowChecksDontHoldAPageUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{Checks: func(context.Context) []Finding {
			later(3 * time.Second)
			return []Finding{{Check: "a", Level: "ok", Text: "fine"}, {Check: "b", Level: "problem", Text: "commits are not durable", Mend: "switch fsync on"}}
		}})
		l.get("./").says("Nothing needs a person so far", "The checks are running")
		l.get("checks").says("The checks are running")
		l.get("checks?wait=yes").says("1 of 2 pass", "switch fsync on")
		l.get("./").says("A check has found a problem", "commits are not durable")
	})
}

func TestTheScriptIsSmallAndRefreshesNoForm(t *testing.T) {
	l := newLab(t, Config{})
	if size := len(l.get("console.js").html); size == 0 || size >= 5000 {
		t.Errorf("the script has %d bytes", size)
	}
	l.fill("", "data")
	l.crawl(func(address string, p page) {
		for _, found := range regexp.MustCompile(`<(\w+) [^>]*data-live`).FindAllStringSubmatchIndex(p.html, -1) {
			tag, rest := p.html[found[2]:found[3]], p.html[found[1]:]
			for depth := 1; depth > 0; {
				_, rest, _ = strings.Cut(rest, "<")
				switch {
				case strings.HasPrefix(rest, "form"), strings.HasPrefix(rest, "input"):
					t.Fatalf("%s has a form in a part that is refreshed", address)
				case strings.HasPrefix(rest, tag+" "), strings.HasPrefix(rest, tag+">"):
					depth++
				case strings.HasPrefix(rest, "/"+tag+">"), rest == "":
					depth--
				}
			}
		}
		for _, found := range regexp.MustCompile(` (?:href|action|src)="([^"]*)"| style=`).FindAllStringSubmatch(p.html, -1) {
			if !strings.HasPrefix(found[1], "./") && !strings.HasPrefix(found[1], "#") {
				t.Errorf("%s has%s", address, found[0])
			}
		}
	})
}

func TestTheTraceOfAMessageIsLinked(t *testing.T) {
	l := newLab(t, Config{TraceURL: "https://traces.example/{trace}?q={id}"})
	m := yekbar.Message{ID: "a&b"}
	m.Header.Add("traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
	l.hold(yekbar.HeldMessage{Consumer: "inventory", MessageID: m.ID, State: yekbar.StateDead, Reason: yekbar.ReasonAttempts, Message: m})
	l.dead("c", yekbar.ReasonAttempts, "no")
	if p := l.get("message?id=a%26b"); !strings.Contains(p.html, `href="https://traces.example/4bf92f3577b34da6a3ce929d0e0e4736?q=a%26b"`) {
		t.Error(p.html)
	}
	l.get("message?id=c").lacks("Open the trace")
}

func TestAnIncompleteSearchNeverSaysThatThereIsNoClaim(t *testing.T) {
	l := newLab(t, Config{})
	var claims []yekbar.Claim
	for i := range 3000 {
		claims = append(claims, yekbar.Claim{Consumer: "inventory", MessageID: fmt.Sprintf("/shop-%04d order-%d", i, i)})
	}
	_, err := l.store.Attempt(t.Context(), claims, func(context.Context, *memstore.Tx, []int) error { return nil })
	must.Succeed(l, err)
	l.get("message?id=order-2999").says("Not found", "not all searched", "Search all claims").lacks("No consumer has a claim")
	l.get("message?id=order-2999&search=all").says("Consumer inventory", "Applied").lacks("Search all claims")
	l.get("message?id=order-3000&search=all").says("No consumer has a claim")
}

func TestChecksThatFailAreNoGoodNews(t *testing.T) {
	l := newLab(t, Config{Checks: func(context.Context) []Finding { panic("out of bounds") }})
	l.get("checks?wait=yes").says("out of bounds").lacks("are running", "pass")
	l.get("./").says("Some figures are missing").lacks("Nothing needs")
}
