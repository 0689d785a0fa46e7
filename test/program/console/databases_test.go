package console_test

import (
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

var mainPages = []string{
	"./", "./consumer?name=inventory", "./failures", "./failures?state=parked", "./failures?state=discarded", "./effects", "./outbox", "./audit",
	"./message?consumer=inventory&id=half", "./message?consumer=charge&id=call-0", "./message?id=out-1&position=1", "./checks?wait=yes",
}

var unreadable = regexp.MustCompile(`can’t be read|could not be read|The error:|did not answer|are busy`)

// wantWhole wants a page on which no read has failed.
func (s *site) wantWhole(page answer, statuses ...int) {
	s.Helper()
	if !slices.Contains(statuses, page.status) || unreadable.MatchString(page.text()) {
		s.Errorf("%s: status %d: %.600s", page.address, page.status, page.text())
	}
}

func TestOddBytesAreNoOutage(t *testing.T) {
	t.Parallel()
	const odd = "a\x00\x1b\xff\u202e"
	onDatabases(t, func(t *testing.T, d drivers.Driver) {
		s := newSite(t, d)
		const id = "a\x1b\u202e" // no message can have an ID with NUL or invalid UTF-8
		s.hold("inventory", id, yekbar.ReasonCrash, odd)
		s.undeliverable(odd, yekbar.Message{ID: "odd", Topic: "mail", OrderingKey: id})
		pages := []string{"./failures", "./outbox"}
		for _, parameter := range []string{
			"message?id", "message?search=all&id", "message?id=half&consumer", "message?consumer=inventory&id", "message?consumer=charge&id", "audit?consumer",
			"audit?id", "audit?batch", "outbox?topic", "outbox?key", "replay?batch",
			"failures?error", "failures?cause", "failures?consumer", "effects?effect", "consumer?name",
		} {
			pages = append(pages, parameter+"="+url.QueryEscape(odd))
		}
		for _, address := range pages {
			page := s.get(address)
			s.wantWhole(page, http.StatusOK, http.StatusBadRequest, http.StatusNotFound)
			if !utf8.ValidString(page.html) || strings.ContainsAny(page.html, "\x00\x1b\u202e") {
				t.Errorf("%s has bytes that are not text", address)
			}
		}
		s.submit(s.get("message?consumer=inventory&id="+url.QueryEscape(id)), "replay", "reason", odd)
	})
}

func TestTheConsoleNeedsOneConnectionAndTakesTwo(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, d drivers.Driver) {
		s := newSite(t, d)
		s.db.SetMaxOpenConns(1)
		for _, address := range mainPages {
			s.wantWhole(s.get(address), http.StatusOK)
		}
		s.submit(s.submit(s.get("failures"), "replay"), "stop")

		s.serve(s.connect(s.url))
		s.db.SetMaxIdleConns(100) // so that each connection stays to be counted
		var viewers sync.WaitGroup
		for _, address := range mainPages {
			viewers.Go(func() { s.get(address) })
		}
		viewers.Wait()
		if s.db.Stats().OpenConnections > 2 {
			t.Errorf("the console has used %d connections", s.db.Stats().OpenConnections)
		}
	})
}

func TestAnOutageShowsNoZero(t *testing.T) {
	t.Parallel()
	allIsWell := regexp.MustCompile(`>0<|Nothing needs|No message|No effect|No entries|No consumer`)
	drivers.These(t, []string{"pgx", "mysql", "MySQL"}, func(t *testing.T, d drivers.Driver) {
		s := newSite(t, d)
		p := proxy.Start(t, s.url)
		s.serve(s.connect(p.URL()))
		s.wantWhole(s.get("./audit?id=half"), http.StatusOK) // the next pages share its summary, and fail in their own reads
		p.Down()
		for range 2 {
			for _, address := range mainPages {
				page := s.get(address)
				says := unreadable.MatchString(page.text()) || strings.Contains(page.html, `class="state dead"`) && strings.Contains(address, "checks")
				fromSummary := page.status == http.StatusOK && (address == "./" || strings.Contains(address, "name=")) // its zeros are true
				if !says || allIsWell.MatchString(page.html) && !fromSummary || strings.Contains(page.html, "Nothing needs") {
					t.Errorf("%s: status %d: %s", address, page.status, page.text())
				}
			}
			s.serve(s.connect(p.URL())) // now there is no summary
			if page := s.get("./"); page.status != http.StatusServiceUnavailable || allIsWell.MatchString(page.html) {
				t.Errorf("status %d: %s", page.status, page.text())
			}
		}
	})
}
