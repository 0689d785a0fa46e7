package functions_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/adapter"
	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

// In Latin-1, these two names differ only in a byte that is not UTF-8.
const (
	mueller = "{\"name\": \"M\xfcller\", \"version\": 2}"
	moeller = "{\"name\": \"M\xf6ller\", \"version\": 1}"
)

func nameIn(m *message) string {
	var v struct{ Name string }
	_ = json.Unmarshal(m.Payload, &v) // as people write it
	return v.Name
}

// eventsOfAnOrder share their ID, and each comes twice.
func eventsOfAnOrder() (all []*message) {
	for _, action := range []string{"created", "created", "checked", "paid", "paid", "created", "shipped"} {
		all = append(all, event(action, "", `{"order": 1, "action": "`+action+`"}`))
	}
	return all
}

var (
	order  = yekbar.FromJSON("order").ID
	action = yekbar.FromJSON("action")
)

func isNotPaid(m *message) bool { return m.Type != "paid" }

// reuse sends a message, its copy, and another payload with its ID.
func reuse(fingerprint func(*message) []byte) func(*lab) {
	return func(l *lab) {
		l.consume(book, yekbar.Config{Fingerprint: fingerprint}, event("a", "1", "5"), event("a", "1", "5"), event("b", "1", "7"))
	}
}

// charging is a consumer whose handler plans a charge with this ID.
func charging(c yekbar.Config, id func(*message) string, ms ...*message) func(*lab) {
	return func(l *lab) {
		charges := must.Get(effect.New("charge", l.store, l.call, nil, effect.Config{}))
		l.consume(func(ctx context.Context, tx tx, m *message) error { return charges.PlanJSON(ctx, tx, id(m), 900) }, c, ms...)
		l.run(must.Get(charges.Worker(oneByOne)))
	}
}

var twoSources = []*message{{Topic: "orders", Source: "eu", ID: "1001"}, {Topic: "orders", Source: "us", ID: "1001"}}

var ofConsumers = []function{{
	name: "the handler", underWorker: true, nothing: "done: []",
	empty: func(l *lab) {
		l.consume(func(context.Context, tx, *message) error { l.trap(); return nil }, yekbar.Config{})
	},
	obvious: []use{
		{"an effect without an ID", "done: [900 900]", charging(yekbar.Config{}, func(*message) string { return "" }, twoSources...)},
		{"one effect on purpose", "done: [900]", charging(yekbar.Config{}, func(*message) string { return "order-7" }, twoSources...)},
		{"m.ID for an effect", "Leave the ID empty", charging(yekbar.Config{}, func(m *message) string { return m.ID }, twoSources...)},
		{"an empty m.ID for an effect", "Leave the ID empty", charging(yekbar.Config{ID: order}, func(m *message) string { return "charge-" + m.ID },
			event("", "", `{"order": 1}`), event("", "", `{"order": 2}`))},
		{"m.ID for the outbox", "Leave the ID empty", func(l *lab) {
			box := must.Get(outbox.New(l.store, outbox.Config{}))
			l.consume(func(ctx context.Context, tx tx, m *message) error {
				return box.Add(ctx, tx, &message{Topic: "out", ID: m.ID})
			}, yekbar.Config{}, twoSources...)
		}},
		{"it ignores events of the same order", "name that type in Config.Ignore", func(l *lab) {
			l.consume(onlyPaid, yekbar.Config{ID: order, Type: action}, eventsOfAnOrder()...)
		}},
		{"the same without fingerprints", "done: [paid]", func(l *lab) {
			l.consume(onlyPaid, yekbar.Config{ID: order, Type: action, Fingerprint: yekbar.NoFingerprint}, eventsOfAnOrder()...)
		}},
		{"the same with equal payloads", "done: [b]", func(l *lab) {
			l.consume(onlyPaid, yekbar.Config{ID: order}, typed("created", event("a", "", `{"order": 1}`)), typed("paid", event("b", "", `{"order": 1}`)))
		}},
	},
}, {
	name: "the handler without a worker", nothing: "done: []",
	empty: func(l *lab) {
		c := must.Get(yekbar.NewConsumer("shop", l.store, func(context.Context, tx, *message) error { l.trap(); return nil }, yekbar.Config{}))
		_, err := c.Process(l.Context(), event("a", "1", ""))
		l.check(err)
	},
}, {
	name: "yekbar.Config.ID", underWorker: true, nothing: "Config.ID says where",
	empty: func(l *lab) {
		l.consume(book, yekbar.Config{ID: func(*message) (string, string, error) { l.trap(); return "", "", nil }})
	},
	obvious: []use{
		{"Latin-1", "such as Latin-1", func(l *lab) {
			l.consume(book, yekbar.Config{ID: yekbar.FromJSON("name").ID}, event("a", "", mueller))
		}},
		{"Latin-1 through json.Unmarshal", "such as Latin-1", func(l *lab) {
			l.consume(book, yekbar.Config{ID: func(m *message) (string, string, error) { return "", nameIn(m), nil }}, event("a", "", mueller))
		}},
		{"Latin-1 in another field", "done: [a b]", func(l *lab) {
			l.consume(book, yekbar.Config{ID: yekbar.FromJSON("version").ID}, event("a", "", mueller), event("b", "", moeller))
		}},
		{"half a surrogate pair", "surrogate", func(l *lab) { l.consume(book, yekbar.Config{ID: order}, event("a", "", `{"order": "a\ud83d"}`)) }},
		{"U+FFFD itself", "done: [a]", func(l *lab) {
			l.consume(book, yekbar.Config{ID: order}, event("a", "", `{"order": "\ufffd\ud83d\ude00"}`))
		}},
		{"UTF-16", "UTF-16", func(l *lab) { l.consume(book, yekbar.Config{ID: order}, event("a", "", "\xff\xfe{\x00}\x00")) }},
		{"NaN", "is not JSON (JSON has no NaN", func(l *lab) { l.consume(book, yekbar.Config{ID: order}, event("a", "", `{"order": 1, "tax": NaN}`)) }},
		{"the ID as the first result", "has no usable ID", func(l *lab) {
			l.consume(book, yekbar.Config{ID: func(m *message) (string, string, error) { return m.ID, "", nil }})
		}},
	},
}, {
	name: "yekbar.Config.Scope", underWorker: true, nothing: "Config.Scope has found no scope",
	empty: func(l *lab) {
		l.consume(book, yekbar.Config{Scope: func(*message) string { l.trap(); return "" }}, event("a", "1", "5"), event("b", "1", "7"))
	},
	obvious: []use{
		{"a header", "done: [a b]", func(l *lab) {
			tenant := func(m *message) string { return m.Header.Get("tenant") }
			l.consume(book, yekbar.Config{Scope: tenant}, event("a", "1", "", "tenant", "eu"), event("b", "1", "", "tenant", "us"))
		}},
		{"a name", "scope has a space", func(l *lab) { l.consume(book, yekbar.Config{Scope: nameIn}, event("a", "1", `{"name": "Tea House"}`)) }},
		{"Latin-1", "such as Latin-1", func(l *lab) { l.consume(book, yekbar.Config{Scope: nameIn}, event("a", "1", mueller)) }},
	},
}, {
	name: "yekbar.Config.Fingerprint", underWorker: true, nothing: "done: [a]", // as NoFingerprint
	empty: func(l *lab) { reuse(func(*message) []byte { l.trap(); return nil })(l) },
	obvious: []use{
		{"a whole SHA-256", "reason=conflict", reuse(func(m *message) []byte { sum := sha256.Sum256(m.Payload); return sum[:] })},
		{"a short value", "return a tag and 16 bytes", reuse(func(m *message) []byte { return m.Payload })},
	},
}, {
	name: "yekbar.Config.Type", underWorker: true, nothing: "Config.Type finds no type",
	empty: func(l *lab) {
		l.consume(onlyPaid, yekbar.Config{Type: func(*message) (string, error) { l.trap(); return "", nil }}, events(50, "{}")...)
	},
	obvious: []use{
		{"another case", "upper and lower case", func(l *lab) { l.consume(onlyPaid, yekbar.Config{Type: action}, events(1, `{"Action": "paid"}`)...) }},
		{"a wrong path, and other types return nil", "Config.Type finds no type", func(l *lab) {
			h := yekbar.ByType(map[string]yekbar.Handler[tx]{"paid": book, "": func(context.Context, tx, *message) error { return nil }})
			l.consume(h, yekbar.Config{Type: action}, events(50, `{"data": {"action": "paid"}}`)...)
		}},
		{"pings lack the field", "done: [a]", func(l *lab) {
			l.consume(onlyPaid, yekbar.Config{Type: action}, slices.Insert(events(100, "{}"), 10, event("a", "a", `{"action": "paid"}`))...)
		}},
	},
}, {
	name: "yekbar.Config.OrderingKey", underWorker: true, nothing: "have no ordering key",
	empty: func(l *lab) {
		l.consume(book, yekbar.Config{OrderingKey: func(*message) (string, error) { l.trap(); return "", nil }}, events(20, "{}")...)
	},
	obvious: []use{
		{"a wrong path", "correct its path", func(l *lab) { l.consume(book, yekbar.Config{OrderingKey: yekbar.FromJSON("sku")}) }},
		{"Latin-1", "done: [a b]", func(l *lab) {
			l.consume(book, yekbar.Config{OrderingKey: yekbar.FromJSON("name")}, event("a", "1", mueller), event("b", "2", moeller))
		}},
	},
}, {
	name: "yekbar.Config.Tenant", underWorker: true, nothing: "finds no tenant",
	empty: func(l *lab) {
		l.consume(book, yekbar.Config{Tenant: func(*message) (string, error) { l.trap(); return "", nil }}, events(50, "{}")...)
	},
	obvious: []use{
		{"a wrong path", "correct its path", func(l *lab) {
			l.consume(book, yekbar.Config{Tenant: yekbar.FromJSON("shop")}, events(50, `{"Shop": 1}`)...)
		}},
		{"Latin-1, and a payload that is no JSON", "done: [a b]", func(l *lab) {
			l.consume(book, yekbar.Config{Tenant: yekbar.FromJSON("name")}, event("a", "1", mueller), event("b", "2", "ping"))
		}},
	},
}, {
	name: "yekbar.Config.Entity", underWorker: true, nothing: "correct the message or Config.Entity",
	empty: func(l *lab) {
		l.consume(book, yekbar.Config{Entity: func(*message) (yekbar.Entity, error) { l.trap(); return yekbar.Entity{}, nil }})
	},
	obvious: []use{
		{"an ignored type has none", "done: []", func(l *lab) {
			l.consume(onlyPaid, yekbar.Config{Entity: yekbar.EntityFromJSON("name", "version")}, events(1, "{}")...)
		}},
		{"a wanted type has none", "and replay it\"\n\ndone: []", func(l *lab) {
			l.consume(onlyPaid, yekbar.Config{Entity: yekbar.EntityFromJSON("name", "version")}, typed("paid", event("a", "1", "{}")))
		}},
		{"Latin-1", "such as Latin-1", func(l *lab) {
			l.consume(book, yekbar.Config{Entity: yekbar.EntityFromJSON("name", "version")}, event("a", "1", mueller))
		}},
		{"no version", "the same version", func(l *lab) {
			entity := func(m *message) (yekbar.Entity, error) { return yekbar.Entity{Name: nameIn(m)}, nil }
			l.consume(book, yekbar.Config{Entity: entity}, events(2, `{"name": "ann"}`)...)
		}},
	},
}, {
	name: "yekbar.Config.Ignore", underWorker: true, nothing: "done: [a]",
	empty: func(l *lab) { l.consume(book, yekbar.Config{Ignore: func(*message) bool { l.trap(); return false }}) },
	obvious: []use{
		{"the ID is the order", "done: [paid]", func(l *lab) {
			l.consume(book, yekbar.Config{ID: order, Ignore: func(m *message) bool { return m.Subject != "paid" }}, eventsOfAnOrder()...)
		}},
		{"it tests the type of the payload", "done: [paid]", func(l *lab) {
			l.consume(book, yekbar.Config{ID: order, Type: action, Ignore: isNotPaid, Fingerprint: yekbar.NoFingerprint}, eventsOfAnOrder()...)
		}},
		{"it tests for a missing type", "done: [a]", func(l *lab) {
			hasNoType := func(m *message) bool { return m.Type == "" }
			l.consume(book, yekbar.Config{Type: action, Ignore: hasNoType}, typed("", event("a", "1", `{"action": "paid"}`)), typed("", event("b", "2", "{}")))
		}},
		{"it tests the type of the transport", "done: [b]", func(l *lab) {
			l.consume(book, yekbar.Config{Type: action, Ignore: isNotPaid}, event("a", "1", `{"action": "new"}`), typed("paid", event("b", "2", `{"action": "new"}`)))
		}},
	},
}, {
	name: "yekbar.Config.CheckTenant", underWorker: true, nothing: "done: [a]",
	empty: func(l *lab) {
		l.consume(book, yekbar.Config{CheckTenant: func(context.Context, *message) error { l.trap(); return nil }})
	},
	obvious: []use{
		{"a plain error", "set aside as dead", func(l *lab) {
			l.consume(book, yekbar.Config{CheckTenant: func(context.Context, *message) error { return errors.New("not ours") }})
		}},
	},
}, {
	name: "yekbar.Config.Observer", underWorker: true, nothing: "done: [a]",
	empty: func(l *lab) { l.consume(book, yekbar.Config{Observer: l}) },
}, {
	name: "worker.Config.Observer", underWorker: true, nothing: "done: [a]",
	empty: func(l *lab) {
		l.work(must.Get(yekbar.NewConsumer("shop", l.store, book, yekbar.Config{})), worker.Config{Observer: l})
	},
}, {
	name: "service.Config.Observer", nothing: "done: [a]",
	empty: func(l *lab) {
		app := service.New(l.store, service.Config{Observer: l})
		app.Consume("shop", l.broker.Source("orders"), book, yekbar.Config{}, oneByOne)
		l.check(l.broker.Publisher().Publish(l.Context(), []*message{event("a", "1", "")}))
		l.run(app)
	},
}, {
	name: "the function of MapTx", nothing: "done: [a]",
	empty: func(l *lab) {
		mapped := yekbar.MapTx(l.store, func(_ context.Context, t tx) (tx, error) { l.trap(); return t, nil }, func(t tx) (tx, error) { return t, nil })
		_, err := must.Get(yekbar.NewConsumer("shop", mapped, book, yekbar.Config{})).Process(l.Context(), event("a", "1", ""))
		l.check(err)
	},
}}

// A provider answers every request with this status.
type provider int

func (p provider) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: int(p), Body: http.NoBody}, nil
}

func askFor200(p provider) func(context.Context, *effect.Call) ([]byte, bool, error) {
	return func(ctx context.Context, _ *effect.Call) ([]byte, bool, error) {
		request := must.Get(http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:0/charges", nil))
		response, err := effect.HTTPClient(&http.Client{Transport: p}).Do(request)
		if err != nil {
			return nil, false, err
		}
		return nil, response.StatusCode == http.StatusOK, response.Body.Close()
	}
}

var ofOtherParts = []function{{
	name: "effect.DoFunc", underWorker: true, nothing: "done: []",
	empty: func(l *lab) {
		l.perform(func(context.Context, *effect.Call) ([]byte, error) { l.trap(); return nil, nil }, effect.Config{}, "a")
	},
}, {
	name: "effect.Config.Ask", underWorker: true, nothing: "\ndone: [a]",
	empty: func(l *lab) {
		l.ask(false, func(context.Context, *effect.Call) ([]byte, bool, error) { l.trap(); return nil, false, nil })
	},
	obvious: []use{
		{"done without an answer", "\ndone: [a]", func(l *lab) {
			l.ask(true, func(context.Context, *effect.Call) ([]byte, bool, error) { return nil, true, nil })
		}},
		{"it hides its timeout", "Return an error while you are in doubt", func(l *lab) {
			l.ask(true, func(ctx context.Context, _ *effect.Call) ([]byte, bool, error) { <-ctx.Done(); return nil, false, nil })
		}},
		{"only 200 means done, and it gets 503", "Return an error while you are in doubt", func(l *lab) { l.ask(true, askFor200(503)) }},
		{"only 200 means done, and it gets 404", "\ndone: [a]", func(l *lab) { l.ask(false, askFor200(404)) }},
		{"its own request fails", "reason=unknown", func(l *lab) {
			l.ask(true, func(context.Context, *effect.Call) ([]byte, bool, error) {
				return nil, false, effect.NotDone(errors.New("404"))
			})
		}},
	},
}, {
	name: "effect.Config.Key", nothing: "Config.Key returned no key",
	empty: func(l *lab) {
		l.perform(l.call, effect.Config{Key: func(*message) string { l.trap(); return "" }}, "a")
	},
	obvious: []use{
		{"one key for each customer", "another key for each call", func(l *lab) {
			l.perform(l.call, effect.Config{Key: func(*message) string { return "ann" }}, "a", "b")
		}},
	},
}, {
	name: "effect.Config.OnPlan", nothing: "done: [a]",
	empty: func(l *lab) {
		l.perform(l.call, effect.Config{OnPlan: func(context.Context, *message) { l.trap() }}, "a")
	},
}, {
	name: "effect.HTTP.Prepare", underWorker: true, nothing: "no signing key",
	empty: func(l *lab) {
		prepare := func(*http.Request, *effect.Call) error { l.trap(); return errors.New("no signing key") }
		l.perform(effect.HTTP{URL: "http://127.0.0.1:0", Prepare: prepare}.Do, effect.Config{}, "a")
	},
}, {
	name: "effect.SMTP.Dial", underWorker: true, nothing: "no route",
	empty: func(l *lab) {
		server := effect.SMTP{Dial: func(context.Context, string, string) (net.Conn, error) { l.trap(); return nil, errors.New("no route") }}
		l.perform(func(ctx context.Context, _ *effect.Call) ([]byte, error) {
			return nil, server.SendRaw(ctx, []string{"ann@shop.example"}, nil)
		}, effect.Config{}, "a")
	},
}, {
	name: "httpkey.Config.Caller", nothing: "status 401",
	empty: func(l *lab) { l.keyed(httpkey.Config{Caller: func(*http.Request) string { l.trap(); return "" }}) },
	obvious: []use{
		{"the user", "done: [a]", func(l *lab) { l.keyed(httpkey.Config{Caller: func(*http.Request) string { return "ann" }}) }},
		{"RemoteAddr", "over a new connection", func(l *lab) { l.keyed(httpkey.Config{Caller: func(r *http.Request) string { return r.RemoteAddr }}) }},
		{"the token", "a renewed token", func(l *lab) {
			l.keyed(httpkey.Config{Caller: func(r *http.Request) string { return r.Header.Get("Authorization") }})
		}},
		{"a missing value", "each other's answers", func(l *lab) {
			l.keyed(httpkey.Config{Caller: func(r *http.Request) string { return fmt.Sprint(r.Context().Value("user")) }})
		}},
	},
}, {
	name: "httpkey.Config.Failed", nothing: "done: [a]",
	empty: func(l *lab) {
		l.keyed(httpkey.Config{Caller: httpkey.Anyone, Failed: func(http.Header, []byte) bool { l.trap(); return false }})
	},
}, {
	name: "httpkey.Config.Observer", nothing: "done: [a]",
	empty: func(l *lab) { l.keyed(httpkey.Config{Caller: httpkey.Anyone, Observer: l}) },
}, {
	name: "outbox.Config.OnAdd", nothing: "done: []",
	empty: func(l *lab) {
		l.relay(l.broker.Publisher(), outbox.Config{OnAdd: func(context.Context, *message) { l.trap() }}, outbox.RelayConfig{})
	},
}, {
	name: "outbox.RelayConfig.Observer", nothing: "done: []",
	empty: func(l *lab) { l.relay(l.broker.Publisher(), outbox.Config{}, outbox.RelayConfig{Observer: l}) },
}, {
	name: "push.Publisher.Send", nothing: "done: []",
	empty: func(l *lab) {
		l.relay(&push.Publisher{Send: func(context.Context, *message, map[string]string) error { l.trap(); return nil }}, outbox.Config{}, outbox.RelayConfig{})
	},
}, {
	name: "push.Config.Probe", nothing: "done: []",
	empty: func(l *lab) {
		source := must.Get(push.New(push.Config{Subscription: "orders", Probe: func(context.Context) error { l.trap(); return nil }}))
		l.run(must.Get(worker.New(source, must.Get(yekbar.NewConsumer("shop", l.store, book, yekbar.Config{})), oneByOne)))
	},
}, {
	name: "webhook.Config.TopicOf", nothing: "status 404",
	empty: func(l *lab) {
		c := webhook.Config{Name: "hooks", Unsigned: "a test", TopicOf: func(*http.Request) string { l.trap(); return "" }}
		l.request(must.Get(webhook.New(c)), http.MethodPost, "/")
	},
}, {
	name: "webhook.Config.SecretsFor", nothing: "status 401",
	empty: func(l *lab) {
		c := webhook.Config{Topic: "orders", Format: webhook.GitHub, SecretsFor: func(*http.Request) ([]string, error) { l.trap(); return nil, nil }}
		l.request(must.Get(webhook.New(c)), http.MethodPost, "/")
	},
}, {
	name: "console.Config.User", nothing: "status 40",
	empty: func(l *lab) {
		l.look(console.Config{User: func(*http.Request) (console.User, bool) { l.trap(); return console.User{}, false }}, "/")
	},
}, {
	name: "console.Config.Format", nothing: "done: []",
	empty: func(l *lab) {
		l.look(console.Config{Format: func(string, *message) (string, bool) { l.trap(); return "", false }}, "/message?consumer=shop&id=1")
	},
}, {
	name: "console.Config.Checks", nothing: "done: []",
	empty: func(l *lab) {
		l.look(console.Config{Checks: func(context.Context) []console.Finding { l.trap(); return nil }}, "/checks")
	},
}, {
	name: "adapter.Watch", nothing: "done: []",
	empty: func(l *lab) { adapter.Watch(nil, "SourceConfig.OnLoss", l.trap) },
}}
