package worker_test

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

var nowhere *yekbar.Message

func readNil() string      { return nowhere.ID }
func exit()                { runtime.Goexit() }
func hang(d time.Duration) { time.Sleep(d) } //nolint:forbidigo // the clock is testing/synctest's

func doing(f func()) yekbar.Handler[*memstore.Tx] {
	return func(context.Context, *memstore.Tx, *yekbar.Message) error {
		f()
		return nil
	}
}

// placeOf matches the place of a function of this file.
func placeOf(function string) *regexp.Regexp {
	return regexp.MustCompile(`worker_test\.` + function + ` \(error_details_test.go:\d+\): `)
}

func TestFailuresNameTheirPlace(t *testing.T) {
	for name, test := range map[string]struct {
		function string
		stacks   int
		handler  func()
		config   yekbar.Config
	}{
		"panic": {"readNil", 1, func() { readNil() }, yekbar.Config{}},
		"panic that is passed on": {"readNil", 1, func() {
			defer func() { panic(recover()) }()
			readNil()
		}, yekbar.Config{}},
		"panic after the timeout": {"readNil", 1, func() {
			hang(2 * time.Second)
			readNil()
		}, yekbar.Config{}},
		"Goexit":      {"exit", 1, exit, yekbar.Config{}},
		"late":        {"hang", 0, func() { hang(2 * time.Second) }, yekbar.Config{}},
		"stuck":       {"hang", 1, func() { hang(time.Minute) }, yekbar.Config{}},
		"ID":          {"readNil", 1, nil, yekbar.Config{ID: func(*yekbar.Message) (string, string, error) { return "", readNil(), nil }}},
		"Scope":       {"readNil", 1, nil, yekbar.Config{Scope: func(*yekbar.Message) string { return readNil() }}},
		"Fingerprint": {"readNil", 1, nil, yekbar.Config{Fingerprint: func(*yekbar.Message) []byte { return []byte(readNil()) }}},
		"Entity":      {"readNil", 1, nil, yekbar.Config{Entity: func(*yekbar.Message) (yekbar.Entity, error) { return yekbar.Entity{Name: readNil()}, nil }}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, place, previous := newLab(t, nil), placeOf(test.function), time.Now().Add(-time.Millisecond)
				publish(t, l.broker, messages(3)...)
				var log strings.Builder
				test.config.Timeout = time.Second
				p := l.start(doing(test.handler), test.config, worker.Config{MaxAttempts: 2, Release: "v3", Logger: slog.New(slog.NewTextHandler(&log, nil))})
				runFor(10 * time.Minute)
				err, held := p.stop(), heldMessages(t, l.store)
				if err != nil || len(held) != 3 || len(held[0].Errors) == 0 {
					t.Fatalf("the database holds %v: %v", held, err)
				}
				for _, stored := range held[0].Errors {
					_, stamp := plain.Unstamp(stored)
					if !place.MatchString(errortext.Pattern(stored)) || stamp.Release != "v3" || !stamp.At.After(previous) || stamp.At.After(held[0].At) {
						t.Errorf("want the place, the time and the release in %s", stored)
					}
					if !place.MatchString(stamp.Place + ": ") {
						t.Errorf("want the place among the facts of %s", stored)
					}
					previous = stamp.At
				}
				if !place.MatchString(log.String()) || strings.Count(log.String(), " stack=") != test.stacks {
					t.Errorf("want the place and %d stacks in the log:\n%s", test.stacks, &log)
				}
			})
		})
	}
}

func TestHealthAndRunNameAStuckHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		publish(t, l.broker, messages(1)...)
		p := l.start(doing(func() { hang(time.Hour) }), yekbar.Config{}, worker.Config{})
		runFor(20 * time.Second)
		if err := p.w.Health(); !placeOf("hang").MatchString(fmt.Sprint(err)) {
			t.Errorf("Health returned %v", err)
		}
		if err := p.stop(); !placeOf("hang").MatchString(fmt.Sprint(err)) {
			t.Errorf("Run returned %v", err)
		}
		runFor(time.Hour)
	})
}

func TestAnObserverThatPanicsFailsNoMessage(t *testing.T) {
	for _, observer := range []yekbar.Observer{observerFunc(func(yekbar.OperationEnd) { readNil() }), struct{ yekbar.Observer }{}} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, nil)
			publish(t, l.broker, messages(3)...)
			p := l.start(doing(func() {}), yekbar.Config{Observer: observer, Logger: slog.New(slog.DiscardHandler)}, worker.Config{Observer: observer})
			runFor(time.Minute)
			if err, stats := p.stop(), p.w.Stats(); err != nil || stats.Applied != 3 || stats.Failed+stats.Duplicates > 0 {
				t.Errorf("%+v: %v", stats, err)
			}
		})
	}
}
