package coretest

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func withPayload(id, payload string) *yekbar.Message {
	return &yekbar.Message{ID: id, Payload: []byte(payload)}
}

func consumerWith(c yekbar.Config) *yekbar.Consumer[*memstore.Tx] {
	return must.Get(yekbar.NewConsumer("c", memtest.New(), doesNothing, c))
}

// In each payload, the path leads to the 7. The 5 is another value.
func TestAPathMeansTheSameEverywhere(t *testing.T) {
	for _, c := range [][2]string{
		{"a", `{"a": 7, "A": 5}`},
		{"a.b", `{"b": 5, "a": {"b": "7"}}`},
		{"a.b", `{"a": {"bb": 5, "b": 7}}`},
		{"a.1.b", `{"a": [{"b": 5}, {"b": 7}]}`},
		{"a.1", `{"a": [[5], 7, 1]}`},
		{"0.a", `[{"a": 7}, {"a": 5}]`},
		{"a.0", `{"a": {"0": 7, "00": 5}}`},
		{"a.b", `{"a.b": 7, "a": 5}`},
		{"a.@odata.id", `{"a": {"@odata.id": 7, "@odata": {"x": 5}}}`},
		{"ä.b", `{"\u00e4": {"b": 1, "b": 7}, "x": 5}`},
	} {
		for _, prefix := range []string{"", "\r\n ", "\uFEFF", "\x00\x00\x00\x01{"} {
			path, m := c[0], withPayload("m", prefix+c[1])
			if got, err := yekbar.FromJSON(path)(m); got != "7" {
				t.Errorf("FromJSON(%q) of %q: %q, %v", path, m.Payload, got, err)
			}
			if got, err := yekbar.EntityFromJSON(path, path)(m); got != (yekbar.Entity{Name: "7", Version: 7}) {
				t.Errorf("EntityFromJSON(%q) of %q: %v, %v", path, m.Payload, got, err)
			}
			f := yekbar.JSONFingerprint(path)
			sees := func(digit string) bool {
				return !bytes.Equal(f(m), f(withPayload("m", strings.Replace(c[1], digit, "8", 1))))
			}
			if sees("7") || !sees("5") {
				t.Errorf("JSONFingerprint(%q) of %q sees the 7: %v; the 5: %v", path, m.Payload, sees("7"), sees("5"))
			}
			decode := yekbar.JSON(func(context.Context, int, *yekbar.Message, any) error { return nil })
			if err := decode(t.Context(), 0, m); err != nil {
				t.Errorf("JSON of %q: %v", m.Payload, err)
			}
		}
	}
}

// The keys stand here as claims store them.
func TestAnIDFromThePayload(t *testing.T) {
	c := consumerWith(yekbar.Config{ID: yekbar.FirstID(yekbar.FromJSON("a", "b.0").ID, yekbar.FromJSON("id").ID)})
	for payload, want := range map[string]string{
		`{"a": "x", "b": [9007199254740993]}`: `key x,9007199254740993.`,
		`{"a": "x,y", "b": ["z"]}`:            `key x\,y,z.`,
		`{"a": "x", "b": ["y,z"]}`:            `key x,y\,z.`,
		`{"a": "x\\", "b": ["y"]}`:            `key x\\,y.`,
		`{"a": null, "id": "x,y"}`:            `key x,y.`,
		`{"a": "secret", "b": []}`:            `with the field "b.0"`,
		`{"a": "", "b": [1]}`:                 `"a" is empty`,
		`{"a": {"secret": 1}, "id": 1}`:       `"a" is neither`,
		`{"a": "secret`:                       "is not JSON",
		"\x00\x00\x00\x00\x01\x0csecret":      "Avro",
		"":                                    "Config.Ignore",
	} {
		claim, err := c.Identify(withPayload("m", payload))
		if got := fmt.Sprintf("key %s. %v", claim.MessageID, err); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%q gives %q, want %q, and nothing of the payload in an error", payload, got, want)
		}
	}
}

func TestAHeaderInAnotherCaseChangesNoKey(t *testing.T) {
	header := yekbar.IDFromHeader("X-Event-ID")
	ownFallback := func(m *yekbar.Message) (source, id string, err error) {
		if source, id, err = header(m); id == "" {
			return "", "own", nil
		}
		return source, id, err
	}
	m := &yekbar.Message{ID: "transport"}
	m.Header.Add("x-event-id", "header")
	for i, c := range []struct {
		id   yekbar.IDFunc
		want string
	}{
		{header, "header"},
		{yekbar.FirstID(yekbar.IDFromHeader("other"), yekbar.FromJSON("id").ID, header), "header"},
		{yekbar.FirstID(yekbar.FromHeader("X-Event-ID").ID, yekbar.IDFromTransport), "header"},
		{yekbar.FirstID(header, yekbar.IDFromTransport), "transport"},
		{ownFallback, "own"},
	} {
		if claim, err := consumerWith(yekbar.Config{ID: c.id}).Identify(m); claim.MessageID != c.want {
			t.Errorf("case %d: the key is %q, want %q: %v", i, claim.MessageID, c.want, err)
		}
	}
	m.Header.Add("X-EVENT-ID", "second")
	for _, id := range []yekbar.IDFunc{header, yekbar.FromHeader("X-Event-ID").ID} {
		if claim, err := consumerWith(yekbar.Config{ID: id}).Identify(m); err == nil {
			t.Errorf("two values give the key %q", claim.MessageID)
		}
	}
}

// The fingerprints are those of the release c8e3f5d, which followed no path.
func TestAPathMakesNoConflictWithAReleasedClaim(t *testing.T) {
	for _, c := range []struct {
		released, payload string
		conflict          bool
	}{
		{"022e7336dcb0482e1332fb9ce0fbf2782f3cfb5510", `{"a":{"b":1},"c":2}`, false},
		{"022e7336dc0ba1b9ceff2574d884be236d4f1ca88f", `{"a.b":1,"c":2}`, false},
		{"022e7336dc0ba1b9ceff2574d884be236d4f1ca88f", `{"a.b":1,"c":3}`, true},
	} {
		claim := yekbar.Claim{Fingerprint: yekbar.JSONFingerprint("a.b")(withPayload("m", c.payload))}
		if err := claim.Conflict(yekbar.Claimed{Fingerprint: must.Get(hex.DecodeString(c.released))}); (err != nil) != c.conflict {
			t.Errorf("%s: got %v, want a conflict: %v", c.payload, err, c.conflict)
		}
	}
}

func TestLongEntityNamesStayApart(t *testing.T) {
	c, long := consumerWith(yekbar.Config{Entity: yekbar.EntityFromJSON("0", "1")}), "x"+strings.Repeat("ä", 130)
	for i, step := range []struct {
		name    string
		version int
		want    yekbar.Outcome
	}{{"a", 2, yekbar.Applied}, {"b", 1, yekbar.Applied}, {"a", 1, yekbar.Outdated}} {
		if r, err := c.Process(t.Context(), withPayload(fmt.Sprint(i), fmt.Sprintf("[%q, %d]", long+step.name, step.version))); r.Outcome != step.want {
			t.Errorf("step %d: got %v, want %v: %v", i, r.Outcome, step.want, err)
		}
	}
}

func TestEachKindOfHandlerGetsTheFields(t *testing.T) {
	var got []string
	one := func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
		got = append(got, fmt.Sprint(m.Type, "/", m.OrderingKey, m.Header))
		return nil
	}
	many := func(ctx context.Context, tx *memstore.Tx, ms []*yekbar.Message) (err error) {
		for _, m := range ms {
			err = errors.Join(err, one(ctx, tx, m))
		}
		return err
	}
	config := yekbar.Config{
		Type: yekbar.FromJSON("0"), OrderingKey: yekbar.FromJSON("1"), Fingerprint: yekbar.NoFingerprint,
		Ignore: func(m *yekbar.Message) bool { return len(m.Payload) == 0 },
	}
	for _, c := range []*yekbar.Consumer[*memstore.Tx]{
		must.Get(yekbar.NewConsumer("c", memtest.New(), one, config)),
		must.Get(yekbar.NewBatchConsumer("c", memtest.New(), many, config)),
	} {
		got = nil
		ms := []*yekbar.Message{
			{OrderingKey: "a"}, {ID: "1", OrderingKey: "a"}, withPayload("2", `["paid", "a"]`), withPayload("2", "a broken copy"),
			withPayload("3", `[true, "b"]`), withPayload("4", `["paid", "b"]`), {ID: "5", Type: "sent", Payload: []byte(`[null, "a"]`)},
		}
		rs := c.ProcessInOrder(t.Context(), ms)
		for what, ok := range map[string]bool{
			"an ignored message needs no ID":    rs[0].Ignored && rs[0].State == "",
			"with an ID it is claimed":          rs[1].Ignored && rs[1].State == yekbar.StateApplied,
			"an unreadable copy is a duplicate": rs[3].Outcome == yekbar.Duplicate,
			"an unreadable message is dead":     yekbar.IsPermanent(rs[4].Err),
			"its key waits":                     errors.Is(rs[5].Err, yekbar.ErrBehind),
			"the handler gets the others":       fmt.Sprint(got) == "[paid/a[] sent/a[]]",
			"the caller's message is unchanged": ms[2].Type == "" && ms[2].Header == nil,
			"nothing is warned of":              len(c.Warnings()) == 0,
		} {
			if !ok {
				t.Errorf("not true: %s; the handler got %q: %+v", what, got, rs)
			}
		}
	}
}

func TestAFieldThatFailsIsNotRetried(t *testing.T) {
	for name, f := range map[string]yekbar.Field{
		"a panic": func(*yekbar.Message) (string, error) { panic("a bug") },
		"RetryAfter": func(*yekbar.Message) (string, error) {
			return "", yekbar.RetryAfter(yekbar.ErrUnavailable, time.Second)
		},
	} {
		if _, err := consumerWith(yekbar.Config{OrderingKey: f}).Process(t.Context(), withPayload("m", "")); !yekbar.IsPermanent(err) {
			t.Errorf("%s gives %v, want a permanent error", name, err)
		}
	}
}

func TestAMissingKeyIsWarnedOfOnlyIfItsMessageIsApplied(t *testing.T) {
	handler := yekbar.ByType(map[string]yekbar.Handler[*memstore.Tx]{"price": doesNothing, "": yekbar.Ignore[*memstore.Tx]})
	c := must.Get(yekbar.NewConsumer("c", memtest.New(), handler, yekbar.Config{
		Type: yekbar.FromJSON("type"), OrderingKey: yekbar.FromJSON("sku"), Logger: slog.New(slog.DiscardHandler),
	}))
	for want, payload := range []string{`{"type": "ping"}`, `{"type": "price", "SKU": "tea"}`} {
		must.Get(c.Process(t.Context(), withPayload(payload, payload)))
		if got := c.Warnings(); len(got) != want {
			t.Errorf("after %s: got %q, want %d warnings", payload, got, want)
		}
	}
}

func FuzzPaths(f *testing.F) {
	f.Add("a.0.b", []byte(`{"a": [{"b": 1}, []], "a.0": {}}`))
	f.Add(".", []byte("\x00\x00\x00\x00\x01 {\"\": {\"\": \"x\"}}"))
	f.Fuzz(func(t *testing.T, path string, payload []byte) {
		m := &yekbar.Message{Payload: payload}
		value, err := yekbar.FromJSON(path)(m)
		if err != nil && strings.Contains(value, "\uFFFD") {
			value = "" // a text that is not UTF-8 comes with its error
		}
		if (value == "") == (err == nil) || len(yekbar.JSONFingerprint(path)(m)) <= 16 {
			t.Errorf("got %q and %v, want one of them, and a fingerprint", value, err)
		}
	})
}

// BenchmarkFromJSON reads the last field of a payload, beside encoding/json.
func BenchmarkFromJSON(b *testing.B) {
	for _, lines := range []int{30, 30_000} {
		m := withPayload("m", `{"lines": [`+strings.Repeat(`{"sku": "green tea", "units": 3},`, lines)+`{}], "order": {"id": "o-1"}}`)
		for name, field := range map[string]yekbar.Field{
			"FromJSON": yekbar.FromJSON("order.id"),
			"Unmarshal": func(m *yekbar.Message) (string, error) {
				var v struct{ Order struct{ ID string } }
				err := json.Unmarshal(m.Payload, &v)
				return v.Order.ID, err
			},
		} {
			b.Run(fmt.Sprintf("%s/%d bytes", name, len(m.Payload)), func(b *testing.B) {
				for b.Loop() {
					must.Get(field(m))
				}
			})
		}
	}
}
