package secrets_test

import (
	"context"
	"encoding/hex"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// rightlyIn has every place in which a secret may be. docs/production/logs.md promises this list.
var rightlyIn = map[string][]string{
	inPayload:    {"audit_log.detail", "held_messages.payload", "held_messages.raw", "outbox_messages.payload", "results.result"},
	inHeader:     {"audit_log.detail", "held_messages.headers", "held_messages.raw", "outbox_messages.headers"},
	inCredential: nil,
	inURL:        nil,
	inError:      {"attempts.errors", "audit_log.detail", "audit_log.errors", "held_messages.errors", "the log", "the pages with SeeData"},
}

func TestASecretIsOnlyWhereItBelongs(t *testing.T) {
	s := newShop(t)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()

	s.causeFailures()
	await.Success(t, s.hasSettled)
	must.Succeed(t, s.store.Discard(ctx, "orders", "order-1", yekbar.Actor{Name: "ada", Reason: "a test"}))

	var metrics metricdata.ResourceMetrics
	must.Succeed(t, s.metrics.Collect(ctx, &metrics))
	places := map[string]string{
		"the probes":  get(s.probes.Handler, "/healthz") + get(s.probes.Handler, "/readyz") + fmt.Sprint(s.Ready()),
		"the metrics": fmt.Sprintf("%+v", metrics.ScopeMetrics),
		"the answers": s.answers.String(),
	}

	// The workers write their figures and problems when they stop.
	stop()
	must.Succeed(t, <-ended)
	places["the spans"] = fmt.Sprintf("%+v", tracetest.SpanStubsFromReadOnlySpans(s.spans.Ended()))
	places["the pages without SeeData"] = s.pages(console.User{Name: "ada", View: true})
	places["the pages with SeeData"] = s.pages(console.User{Name: "ada", View: true, SeeData: true})
	places["the log"] = s.log.text.String()
	maps.Copy(places, s.columns())

	// An empty place would hide every secret.
	for place, want := range map[string]string{
		"the probes":                   "the handler fails for every message",
		"the metrics":                  "shipments",
		"the spans":                    "order-0",
		"the answers":                  "problem+json",
		"the pages without SeeData":    "order-3",
		"the log":                      "ask the partner",
		"worker_minutes.consumer_name": "returns",
	} {
		if !strings.Contains(places[place], want) {
			t.Errorf("%q is missing in %s", want, place)
		}
	}

	for secret, allowed := range rightlyIn {
		for place, text := range places {
			found := around(text, secret) + around(text, hex.EncodeToString([]byte(secret)))
			switch isAllowed := slices.Contains(allowed, place); {
			case found != "" && !isAllowed:
				t.Errorf("%q is in %s: %s", secret, place, found)
			case found == "" && isAllowed:
				t.Errorf("%q is not in %s, which should keep it", secret, place)
			}
		}
	}
}

// around returns the first occurrence of a word with its surroundings, or "".
func around(text, word string) string {
	at := strings.Index(text, word)
	if at < 0 {
		return ""
	}
	return text[max(0, at-200):min(len(text), at+100)]
}

// hasSettled returns nil once all messages of causeFailures have failed.
func (s *shop) hasSettled() error {
	var dead, unsent, waiting int
	err := s.pool.QueryRow(s.t.Context(), `SELECT
		(SELECT count(*) FROM yekbar.held_messages WHERE state = $1 AND consumer_name <> 'returns'),
		(SELECT count(*) FROM yekbar.outbox_messages WHERE errors LIKE '%413%'),
		(SELECT count(*) FROM yekbar.attempts WHERE message_id = 'refund-0' AND failed = 1)`, string(yekbar.StateDead)).Scan(&dead, &unsent, &waiting)

	pausedItself := strings.Contains(fmt.Sprint(s.Ready()), `"returns": handler`)
	if err != nil || dead != 11 || unsent != 1 || waiting != 1 || !pausedItself {
		return fmt.Errorf("%d dead letters, %d dead outbox messages, %d failed refunds, readiness %v, error %v",
			dead, unsent, waiting, s.Ready(), err) //nolint:errorlint // both may be nil
	}
	return nil
}

// columns returns the content of each column of Yekbar's tables, by TABLE.COLUMN.
func (s *shop) columns() map[string]string {
	rows := must.Get(s.pool.Query(s.t.Context(), "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'yekbar'"))

	all := map[string]string{}
	for _, c := range must.Get(pgx.CollectRows(rows, pgx.RowToStructByPos[struct{ Table, Column string }])) {
		query := fmt.Sprintf(`SELECT coalesce(string_agg(%q::text, ' '), '') FROM yekbar.%q`, c.Column, c.Table)
		var content string
		must.Succeed(s.t, s.pool.QueryRow(s.t.Context(), query).Scan(&content))
		all[c.Table+"."+c.Column] = content
	}
	return all
}

var link = regexp.MustCompile(`href="([^"]*)"`)

// pages returns all pages of the console that a user reaches by links.
func (s *shop) pages(user console.User) string {
	const maxPages = 400
	pages := must.Get(console.New(s.store, console.Config{User: func(*http.Request) (console.User, bool) { return user, true }}))

	var all strings.Builder
	paths := []string{"/"}
	for i := 0; i < len(paths) && i < maxPages; i++ {
		page := get(pages, paths[i])
		all.WriteString(page)

		from := must.Get(url.Parse(paths[i]))
		for _, match := range link.FindAllStringSubmatch(page, -1) {
			to, err := from.Parse(html.UnescapeString(match[1]))
			if err == nil && to.Host == "" && !slices.Contains(paths, to.RequestURI()) {
				paths = append(paths, to.RequestURI())
			}
		}
	}
	s.t.Logf("the console has %d pages", len(paths))
	return all.String()
}

func get(h http.Handler, path string) string {
	answer := httptest.NewRecorder()
	h.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path, nil))
	return answer.Body.String()
}
