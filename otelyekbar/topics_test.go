package otelyekbar_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/otelyekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// series returns the name and the labels of each series.
func (r recorder) series(t *testing.T) (all []string) {
	t.Helper()
	var data metricdata.ResourceMetrics
	if err := r.metrics.Collect(t.Context(), &data); err != nil {
		t.Fatal(err)
	}
	for _, m := range data.ScopeMetrics[0].Metrics {
		add := func(labels attribute.Set) { all = append(all, m.Name+" "+labels.Encoded(attribute.DefaultEncoder())) }
		sum, _ := m.Data.(metricdata.Sum[int64])
		for _, p := range sum.DataPoints {
			add(p.Attributes)
		}
		histogram, _ := m.Data.(metricdata.Histogram[float64])
		for _, p := range histogram.DataPoints {
			add(p.Attributes)
		}
	}
	return all
}

// names returns the different names of the spans.
func (r recorder) names() (all []string) {
	for _, s := range r.spans.Ended() {
		all = append(all, s.Name())
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// observeAll reports each kind of operation for a message.
func (r recorder) observeAll(ctx context.Context, consumer string, m *yekbar.Message) {
	r.OnAdd(ctx, m)
	for name, consumer := range map[string]string{"publish": "", "process": consumer, "settle": consumer, "call": consumer} {
		if _, end := r.Observe(ctx, yekbar.Operation{Name: name, Consumer: consumer, Messages: []*yekbar.Message{m}}); end != nil {
			end(yekbar.OperationEnd{})
		}
	}
}

func TestIDsInTopicsBecomeNoLabels(t *testing.T) {
	for topic, want := range map[string]string{
		"orders.1017.placed": "orders.{id}.placed",
		"orders-17":          "orders-{id}",
		"devices/8e03978e-40d5-abcd-a43e-bcdefabcdefa/t": "devices/{id}/t",
		"devices/aa:bb:0c:dd:ee:ff":                      "devices/{id}",
		"customers.cus_N4frFeUf9V2Hib":                   "customers.cus_{id}",
		"users/ann.lee@example.com/mail":                 "users/{id}/mail",
		"users.ann.lee%40example.com":                    "{id}",
		"سفارش.۱۰۱۷":                                     "سفارش.{id}",
		"a\x1b[m\n\u202e\xff":                            "a?[m???",
		strings.Repeat("x", 256):                         "_OTHER",
		"chargers/C7/events":                             "chargers/{id}/events",
		"tills/till7/7b":                                 "tills/{id}/{id}",
		"orders.7":                                       "orders.{id}",
		// These have no ID.
		"orders.placed": "", "shop.v2.OrderPlacedV3": "", "k8s/v1beta1/b2b": "", "POST /v10/users/@me/{id}": "",
	} {
		if want == "" {
			want = topic
		}
		r := record(otelyekbar.Config{})
		r.observeAll(t.Context(), "inventory", &yekbar.Message{ID: "secret", Source: "secret", Type: "secret", Subject: "secret", OrderingKey: "secret", Topic: topic})
		if got := r.names(); !slices.Equal(got, []string{"call inventory", "create " + want, "process " + want, "send " + want, "settle " + want}) {
			t.Errorf("%q: the spans are %q", topic, got)
		}
		for _, s := range r.series(t) {
			if !strings.Contains(s, "messaging.destination.name="+want+",") || strings.Contains(s, "secret") {
				t.Errorf("%q: a series is %q", topic, s)
			}
		}
	}
}

// Names can't be told from topics, and a Template may miss something.
func TestTheNumberOfSeriesHasALimit(t *testing.T) {
	for _, c := range []otelyekbar.Config{{}, {Template: strings.ToUpper, MaxTopics: 3}} {
		r := record(c)
		send := func(from, to int) (series, names int) {
			for i := from; i < to; i++ {
				r.observeAll(t.Context(), "inventory", &yekbar.Message{Topic: fmt.Sprintf("users.%c%c", 'a'+i/26, 'a'+i%26)})
			}
			return len(r.series(t)), len(r.names())
		}
		series, names := send(0, 150)
		if moreSeries, moreNames := send(150, 300); moreSeries != series || moreNames != names {
			t.Errorf("the series grow from %d to %d, and the names of spans from %d to %d", series, moreSeries, names, moreNames)
		}
		r.spans.Reset()
		r.observeAll(t.Context(), "inventory", &yekbar.Message{Topic: "users.aa"})
		r.observeAll(t.Context(), "inventory", &yekbar.Message{Topic: "users.zz"})
		r.observeAll(t.Context(), "billing", &yekbar.Message{Topic: "invoices"})
		for _, want := range []string{"process users.aa", "process _other", "process invoices"} {
			if got := strings.ToLower(fmt.Sprint(r.names())); !strings.Contains(got, want) {
				t.Errorf("the spans are %s, without %q", got, want)
			}
		}
	}
}

// Attributes of spans make no series, so they have the topic and the ID, as text of a limited length.
func TestASpanHasTheTopicAndTheID(t *testing.T) {
	r := record(otelyekbar.Config{})
	r.OnAdd(t.Context(), &yekbar.Message{Topic: "orders.1017", ID: "\n" + strings.Repeat("é", 1<<20)})
	got := attribute.NewSet(r.spans.Ended()[0].Attributes()...)
	topic, _ := got.Value("messaging.destination.name")
	id, _ := got.Value("messaging.message.id")
	if topic.AsString() != "orders.1017" || id.AsString() != "?"+strings.Repeat("é", 255)+"?" {
		t.Errorf("the span has the topic %q and the ID %.600q", topic.AsString(), id.AsString())
	}
}

// shop returns a function that sends a request, whose body is the status of its answer.
func (r recorder) shop(t *testing.T, pattern string) func(method, caller, status string) int {
	h := must(httpkey.New("shop", memtest.New(), func(w http.ResponseWriter, r *http.Request, _ *memstore.Tx) error {
		var status int
		_, err := fmt.Fscan(r.Body, &status)
		w.WriteHeader(max(status, http.StatusOK))
		return err
	}, httpkey.Config{Caller: func(r *http.Request) string { return r.Header.Get("User") }, Observer: r, Logger: slog.New(slog.DiscardHandler)}))
	return func(method, caller, status string) int {
		request := httptest.NewRequestWithContext(t.Context(), method, "/orders/"+caller, io.NopCloser(strings.NewReader(status)))
		request.Header, request.Pattern = http.Header{"User": {caller}, "Idempotency-Key": {"k"}}, pattern
		w := httptest.NewRecorder()
		h.ServeHTTP(w, request)
		return w.Code
	}
}

func TestRequestsAreReportedByRoute(t *testing.T) {
	for pattern, want := range map[string]string{"POST /orders/{id}": "POST /orders/{id}", "/orders/": "/orders/", "": "shop"} {
		r := record(otelyekbar.Config{})
		send := r.shop(t, pattern)
		for _, caller := range []string{"ann", "bob", "eve@example.com"} {
			send("POST", caller, "201")
			send("M"+strings.ToUpper(caller[:3]), caller, "201")
		}
		if names, series := r.names(), r.series(t); !slices.Equal(names, []string{"process " + want}) || len(series) != 1 || !strings.Contains(series[0], "name="+want+",") {
			t.Errorf("the spans are %q, and the series %q", names, series)
		}
	}
}

func TestOnlyA5xxIsAFailedSpan(t *testing.T) {
	r := record(otelyekbar.Config{})
	send := r.shop(t, "POST /orders/{id}")
	for i, c := range []struct {
		body    string
		status  int
		outcome string
	}{{"400", 400, "rejected"}, {"409", 409, "rejected"}, {"502", 502, ""}, {"an error", 500, ""}, {"201", 201, "applied"}, {"201", 201, "duplicate"}, {"202", 422, "rejected"}} {
		status := send("POST", "ann", c.body)
		s := r.spans.Ended()[i]
		got := attribute.NewSet(s.Attributes()...)
		outcome, _ := got.Value("yekbar.outcome")
		if failed := status >= 500; status != c.status || (s.Status().Code == codes.Error) != failed || got.HasValue("error.type") != failed || outcome.AsString() != c.outcome {
			t.Errorf("the answer %d has a span with %v and %v", status, s.Status(), s.Attributes())
		}
	}
	if series := fmt.Sprint(r.series(t)); strings.Count(series, "error.type") != 1 {
		t.Errorf("a 4xx counts as a failed transaction: %s", series)
	}
}
