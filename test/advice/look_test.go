package advice

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// see wants a message with this text in each of the places, and keeps it in s.message.
func (s *site) see(in place, text string) {
	s.Helper()
	for _, p := range []struct {
		place place
		name  string
		read  func() []string
	}{
		{logs, "the log", s.takeLogs},
		{checks, "doctor", s.findings},
		{refusal, "Run", s.refusals},
	} {
		if in&p.place == 0 {
			continue
		}

		all := p.read()
		i := slices.IndexFunc(all, func(message string) bool { return strings.Contains(message, text) })
		if i < 0 {
			s.Fatalf("%s doesn't say %q, but:\n%s", p.name, text, strings.Join(append(all, s.refusals()...), "\n"))
		}
		s.message = all[i]
	}
	s.Log(s.message)
}

// wantAllWell wants a shop that soon is quiet, handles new orders, and has lost or doubled none.
func (s *site) wantAllWell() {
	s.Helper()
	s.order(2)
	s.pass(soon)
	s.wantQuiet()
	s.wantExact()
}

// wantQuiet wants no refusal, no failed check, nothing on the overview, and no warning in the
// log that the test has not seen.
func (s *site) wantQuiet() {
	s.Helper()
	s.wantNone("Run", s.refusals())
	s.wantNone("the log", s.takeLogs())
	s.wantNone("doctor", s.findings())
	s.wantNone("the overview", s.overview())
}

func (s *site) wantNone(where string, messages []string) {
	s.Helper()
	if len(messages) > 0 {
		s.Errorf("%s says:\n%s", where, strings.Join(messages, "\n"))
	}
}

func (s *site) wantExact() {
	s.Helper()
	for n := range s.orders {
		if order := strconv.Itoa(n + 1); s.booked(order) != 1 || s.charged(order) != 1 {
			s.Fatalf("order %s was booked %d times, and charged %d times", order, s.booked(order), s.charged(order))
		}
	}
}

func (s *site) refusals() (all []string) {
	for _, p := range s.pods {
		if err := p.refusal(); err != nil {
			all = append(all, err.Error())
		}
	}
	return all
}

// takeLogs returns the new warnings and errors of the processes that the test has not stopped.
func (s *site) takeLogs() (all []string) {
	for _, p := range s.pods {
		all = append(all, p.takeLog()...)
	}
	return all
}

// findings returns doctor's warnings and problems, each with its advice.
func (s *site) findings() (all []string) {
	for _, f := range doctor.Examine(s.Context(), doctor.Patient{Store: s.store}) {
		if f.Level == doctor.Warning || f.Level == doctor.Problem {
			all = append(all, f.Text+": "+f.Mend)
		}
	}
	return all
}

var (
	needTitle = regexp.MustCompile(`<li><span class="badge.*</h2>`)
	htmlTag   = regexp.MustCompile(`<[^>]*>`)
)

// page returns a page of the console.
func (s *site) page(path string) string {
	pages, err := console.New(s.store, console.Config{
		User: func(*http.Request) (console.User, bool) { return console.User{Name: "ada", View: true}, true },
	})
	must.Succeed(s, err)

	page := httptest.NewRecorder()
	pages.ServeHTTP(page, httptest.NewRequestWithContext(s.Context(), http.MethodGet, path, nil))
	if page.Code != http.StatusOK {
		s.Fatalf("the page %s has the status %d", path, page.Code)
	}
	return page.Body.String()
}

// overview returns the titles of what needs a person, by the console's first page.
func (s *site) overview() (titles []string) {
	for _, need := range needTitle.FindAllString(s.page("/"), -1) {
		titles = append(titles, htmlTag.ReplaceAllString(need, ""))
	}
	return titles
}
