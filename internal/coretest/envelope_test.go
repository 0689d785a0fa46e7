package coretest

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// eventOfOrder returns a message whose ID and payload are those of all events of one order.
// headers are names and values.
func eventOfOrder(messageType string, headers ...string) *yekbar.Message {
	m := &yekbar.Message{ID: "17", Topic: "orders", Type: messageType, Payload: []byte(`{"order":17,"a":"x","b":"y"}`)}
	for i := 0; i < len(headers); i += 2 {
		m.Header.Add(headers[i], headers[i+1])
	}
	return m
}

// verdict names a result: "applied", "duplicate", or "type", "origin" or "payload" for a conflict.
func verdict(r yekbar.Result, err error) string {
	if err == nil {
		return r.Outcome.String()
	}
	for _, why := range []string{"type", "origin", "payload"} {
		if errors.As(err, new(*yekbar.ConflictError)) && strings.Contains(err.Error(), " another "+why) {
			return why
		}
	}
	return err.Error()
}

func TestAKnownIDWithAnotherTypeOrOrigin(t *testing.T) {
	type config = yekbar.Config
	var (
		placed, cancelled = eventOfOrder("placed"), eventOfOrder("cancelled")
		eu, us            = eventOfOrder("", yekbar.OriginHeader, "eu"), eventOfOrder("", yekbar.OriginHeader, "us")

		ownFingerprint = config{Fingerprint: func(*yekbar.Message) []byte { return append([]byte{0x80}, make([]byte, 16)...) }}
		kindHeader     = config{Type: yekbar.FromHeader("kind")}
		upperCase      = config{Type: func(m *yekbar.Message) (string, error) { return strings.ToUpper(m.Header.Get("kind")), nil }}
		prefixed       = config{Type: func(m *yekbar.Message) (string, error) { return "order." + m.Header.Get("kind"), nil }}
		byTenant       = config{Scope: func(*yekbar.Message) string { return "acme" }}
	)
	kind := func(kind string, more ...string) *yekbar.Message {
		return eventOfOrder("event", append(more, "kind", kind)...)
	}
	resent := kind("placed", "traceparent", "another", "name", "order.placed")

	// The first message is claimed with the first Config. A deploy brings the second.
	for name, c := range map[string]struct {
		before, after config
		first, second *yekbar.Message
		want          string
	}{
		"another type":             {config{}, config{}, placed, cancelled, "type"},
		"with a JSONFingerprint":   {config{Fingerprint: yekbar.JSONFingerprint()}, config{Fingerprint: yekbar.JSONFingerprint()}, placed, cancelled, "type"},
		"with an own fingerprint":  {ownFingerprint, ownFingerprint, placed, cancelled, "type"},
		"with a new fingerprint":   {config{}, ownFingerprint, placed, cancelled, "type"},
		"with ScopeGlobal":         {config{}, config{Scope: yekbar.ScopeGlobal, IgnoreOrigins: true}, placed, cancelled, "type"},
		"from one origin":          {config{}, config{}, eventOfOrder("a", yekbar.OriginHeader, "eu"), eventOfOrder("b", yekbar.OriginHeader, "eu"), "type"},
		"a type in a header":       {kindHeader, kindHeader, kind("placed"), kind("cancelled", "traceparent", "another"), "type"},
		"a computed type":          {upperCase, upperCase, kind("placed"), kind("cancelled"), "type"},
		"Config.Type changes none": {config{}, kindHeader, placed, cancelled, "type"},

		"another origin":          {config{}, config{}, eu, us, "origin"},
		"origins in one topic":    {config{Scope: yekbar.ScopeTopic}, config{Scope: yekbar.ScopeTopic}, eu, us, "origin"},
		"origins in an own scope": {byTenant, byTenant, eu, us, "origin"},
		"ScopeOrigin":             {config{Scope: yekbar.ScopeOrigin}, config{Scope: yekbar.ScopeOrigin}, eu, us, "applied"},

		"a copy":                     {config{}, config{}, placed, placed, "duplicate"},
		"a copy from its origin":     {config{}, config{}, eu, eu, "duplicate"},
		"the first has no type":      {config{}, config{}, eventOfOrder(""), placed, "duplicate"},
		"the second has no type":     {config{}, config{}, placed, eventOfOrder(""), "duplicate"},
		"a copy without its origin":  {config{}, config{}, eu, eventOfOrder(""), "duplicate"},
		"a copy with an origin":      {config{}, config{}, eventOfOrder(""), eu, "duplicate"},
		"IgnoreOrigins is set":       {config{}, config{IgnoreOrigins: true}, eu, us, "duplicate"},
		"ScopeGlobal is set":         {config{}, config{Scope: yekbar.ScopeGlobal}, eu, us, "duplicate"},
		"TreatAsDuplicate":           {config{}, config{OnConflict: yekbar.TreatAsDuplicate}, placed, cancelled, "duplicate"},
		"NoFingerprint is set":       {config{}, config{Fingerprint: yekbar.NoFingerprint}, placed, cancelled, "duplicate"},
		"NoFingerprint is removed":   {config{Fingerprint: yekbar.NoFingerprint}, config{}, eu, us, "duplicate"},
		"Config.Type is set":         {config{}, kindHeader, kind("placed"), resent, "duplicate"},
		"Config.Type is removed":     {kindHeader, config{}, kind("placed"), resent, "duplicate"},
		"it reads another header":    {kindHeader, config{Type: yekbar.FromHeader("name")}, kind("placed", "name", "order.placed"), resent, "duplicate"},
		"it reads the payload":       {kindHeader, config{Type: yekbar.FromJSON("a")}, kind("placed"), resent, "duplicate"},
		"it reads another member":    {config{Type: yekbar.FromJSON("a")}, config{Type: yekbar.FromJSON("b")}, kind("placed"), resent, "duplicate"},
		"it computes another type":   {upperCase, prefixed, kind("placed"), kind("placed"), "duplicate"},
		"a computed type, resent":    {upperCase, upperCase, kind("placed"), resent, "duplicate"},
		"only the transport differs": {kindHeader, kindHeader, eventOfOrder("v1", "kind", "placed"), eventOfOrder("v2", "kind", "placed"), "duplicate"},
	} {
		for way, second := range map[string]func(*yekbar.Consumer[*memstore.Tx], *memtest.Store) string{
			"Process": func(consumer *yekbar.Consumer[*memstore.Tx], _ *memtest.Store) string {
				return verdict(consumer.Process(t.Context(), c.second))
			},
			"ProcessBatch": func(consumer *yekbar.Consumer[*memstore.Tx], _ *memtest.Store) string {
				r := consumer.ProcessBatch(t.Context(), []*yekbar.Message{withPayload("other", ""), c.second})[1]
				return verdict(r.Result, r.Err)
			},
			"ClaimTx": func(consumer *yekbar.Consumer[*memstore.Tx], store *memtest.Store) string {
				return verdict(consumer.ClaimTx(t.Context(), must.Get(store.Begin(t.Context())), c.second))
			},
		} {
			store := memtest.New()
			must.Get(must.Get(yekbar.NewConsumer("c", store, doesNothing, c.before)).Process(t.Context(), c.first))
			if got := second(must.Get(yekbar.NewConsumer("c", store, doesNothing, c.after)), store); got != c.want {
				t.Errorf("%s, %s: got %q, want %q", name, way, got, c.want)
			}
		}
	}
}

func TestTwoTypesOfOneIDInABatch(t *testing.T) {
	batch := []*yekbar.Message{eventOfOrder("placed"), eventOfOrder("cancelled"), eventOfOrder("placed")}
	var got []string
	for _, r := range consumerWith(yekbar.Config{}).ProcessBatch(t.Context(), batch) {
		got = append(got, verdict(r.Result, r.Err))
	}
	if want := "[applied type duplicate]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestAnIgnoredTypeMakesNoConflict(t *testing.T) {
	isCreated := func(m *yekbar.Message) bool { return m.Type == "created" }
	byOrder := yekbar.FromJSON("order").ID
	for name, config := range map[string]yekbar.Config{
		"by Config.Ignore": {ID: byOrder, Ignore: isCreated},
		"by the handler":   {ID: byOrder},
	} {
		var handled []string
		c := must.Get(yekbar.NewConsumer("c", memtest.New(), func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
			if isCreated(m) {
				return yekbar.ErrIgnored
			}
			handled = append(handled, m.Type)
			return nil
		}, config))
		process := func(messageType string) (yekbar.Result, error) {
			m := eventOfOrder(messageType)
			m.ID = "of the transport"
			return c.Process(t.Context(), m)
		}

		for _, messageType := range []string{"created", "created", "paid", "created", "paid"} {
			if _, err := process(messageType); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		if got := verdict(process("cancelled")); got != "type" || fmt.Sprint(handled) != "[paid]" {
			t.Errorf("%s: the handler got %v, and a third type is %q; want only paid, and a conflict", name, handled, got)
		}
	}
}

// Claims keep these bytes, so they must never change.
func TestTheStoredFormOfEnvelopes(t *testing.T) {
	for want, c := range map[string]struct {
		config  yekbar.Config
		message *yekbar.Message
	}{
		"":                         {yekbar.Config{}, eventOfOrder("")},
		"f41690bb":                 {yekbar.Config{}, eventOfOrder("placed")},
		"000000004d028294":         {yekbar.Config{}, eventOfOrder("", yekbar.OriginHeader, "eu")},
		"f41690bb00000000fc0f8ab8": {yekbar.Config{Type: yekbar.FromHeader("kind")}, eventOfOrder("", "kind", "placed")},
	} {
		consumer := consumerWith(c.config)
		claim := must.Get(consumer.Identify(consumer.Describe(c.message)))
		if got := hex.EncodeToString(claim.Envelope); got != want {
			t.Errorf("the envelope is %q, want %q", got, want)
		}
	}
}
