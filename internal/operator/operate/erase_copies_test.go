package operate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/lists"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
)

var longID = strings.Repeat("x", 513)

// A stored is a message in the outbox, or in a consumer.
type stored struct {
	consumer, key string
	yekbar.Message
	applied bool // with a result; otherwise it is dead
}

func letter(topic, source, id, payload string) stored {
	return stored{Message: yekbar.Message{Topic: topic, Source: source, ID: id, Payload: []byte(payload)}}
}

func (m stored) deadIn(consumer, key string) stored { return stored{consumer, key, m.Message, false} }

func (m stored) appliedIn(consumer, key string) stored { return stored{consumer, key, m.Message, true} }

func (s *shop) put(all ...stored) {
	s.t.Helper()
	ctx := s.t.Context()
	box, err := outbox.New(s.mem, outbox.Config{})
	must.Succeed(s.t, err)
	for _, m := range all {
		switch scope, source, id := yekbar.SplitIdentity(m.key); {
		case m.consumer == "":
			must.Succeed(s.t, s.mem.InTx(ctx, func(ctx context.Context, tx *memstore.Tx) error { return box.Add(ctx, tx, &m.Message) }))
		case m.applied:
			c, err := yekbar.NewResultConsumer(m.consumer, s.mem, func(context.Context, *memstore.Tx, *yekbar.Message) ([]byte, error) { return m.Payload, nil }, yekbar.Config{
				Scope: func(*yekbar.Message) string { return scope },
				ID:    func(*yekbar.Message) (string, string, error) { return source, id, nil },
			})
			must.Succeed(s.t, err)
			_, err = c.Process(ctx, &m.Message)
			must.Succeed(s.t, err)
		default:
			_, err := s.mem.Hold(ctx, &yekbar.HeldMessage{
				Consumer: m.consumer, MessageID: messageids.Key(scope, source, id), State: yekbar.StateDead, Reason: yekbar.ReasonAttempts,
				Message: m.Message, Fingerprint: m.Fingerprint(),
			}, storage.AnyVersion)
			must.Succeed(s.t, err)
		}
	}
}

// erase returns the consumers and places in which a name was erased, and those named as left.
func (s *shop) erase(name, consumer string) string {
	s.t.Helper()
	plan, err := s.PlanErase(s.t.Context(), EraseOptions{Query: erasure.Query{ID: name}, Consumer: consumer, Force: true})
	if errors.Is(err, ErrRefused) {
		_, names, _ := strings.Cut(err.Error(), "such as: ")
		return "refused: " + names
	}
	must.Succeed(s.t, err)
	r, err := plan.Apply(s.t.Context(), ada)
	must.Succeed(s.t, err)
	text, err := json.Marshal(r)
	var printed struct{ Messages, Left []ErasedMessage }
	must.Succeed(s.t, errors.Join(err, json.Unmarshal(text, &printed)))
	places := func(all []ErasedMessage) []string {
		return slices.Sorted(slices.Values(lists.Map(all, func(m ErasedMessage) string { return strings.TrimPrefix(string(m.Place)+m.Consumer, "consumer") })))
	}
	return fmt.Sprint(places(printed.Messages), " left ", places(printed.Left))
}

func TestEraseFindsTheCopiesOfOneMessage(t *testing.T) {
	order, long := letter("orders", "/shop", "17", "ann"), letter("orders", "/shop", longID, "ann")
	payment, refund := letter("payments", "", "17", "ann"), letter("refunds", "", "17", "bob")
	equalRefund, bobsPayment := letter("refunds", "", "17", "ann"), letter("payments", "", "17", "bob")
	scoped := []stored{payment, refund, payment.deadIn("a", "payments|17"), refund.deadIn("b", "refunds|17")}
	tenants := []stored{payment, bobsPayment, payment.deadIn("a", "eu|17")}
	for name, c := range map[string]struct {
		all                []stored
		id, consumer, want string
	}{
		"scope, dead":        {[]stored{order, order.deadIn("a", "orders|/shop 17"), order.appliedIn("b", "/shop 17")}, "orders|/shop 17", "", "[a b outbox] left []"},
		"scope, applied":     {[]stored{order, order.appliedIn("a", "orders|/shop 17")}, "orders|/shop 17", "", "[a outbox] left []"},
		"two kinds of scope": {[]stored{payment.deadIn("a", "payments|17"), payment.deadIn("b", "eu|17")}, "17", "", "[a b] left []"},
		"own ID, dead":       {[]stored{order, order.deadIn("a", "own"), order.deadIn("b", "other"), order.appliedIn("d", "other")}, "own", "", "[a b d outbox] left []"},
		"own ID, applied":    {[]stored{order, refund, order.appliedIn("a", "own")}, "own", "", "[a] left [outbox]"},
		"own ID, sent twice": {[]stored{order, letter("orders", "/shop", "18", "ann"), order.deadIn("a", "own")}, "own", "", "[a outbox] left [outbox]"},
		"sender's ID":        {[]stored{order, order.deadIn("a", "own"), order.appliedIn("b", "own")}, "17", "", "[a b outbox] left []"},
		"dropped source":     {[]stored{order, order.appliedIn("a", "17")}, "/shop 17", "", "[a outbox] left []"},
		"long ID":            {[]stored{long, long.appliedIn("a", "orders|/shop "+longID)}, longID, "", "[a outbox] left []"},
		"hash of a row":      {[]stored{long}, messageids.Key("", "/shop", longID), "", "[outbox] left []"},
		"hash of a claim":    {[]stored{long, long.appliedIn("a", "orders|/shop "+longID)}, messageids.Key("orders", "/shop", longID), "", "[a outbox] left []"},
		"encoded ID":         {[]stored{letter("orders", "", "a b", "ann")}, "a%20b", "", "[outbox] left []"},
		"one consumer":       {[]stored{order, order.deadIn("a", "/shop 17")}, "17", "a", "[a] left [outbox]"},
		"two destinations":   {[]stored{payment, equalRefund}, "17", "", "[outbox outbox] left []"},
		"sent again":         {[]stored{payment, bobsPayment, payment.appliedIn("a", "17")}, "17", "", "[a outbox outbox] left []"},

		"two scopes":       {scoped, "17", "", "refused: 'payments|17', 'refunds|17'"},
		"one of them":      {scoped, "payments|17", "", "[a outbox] left []"},
		"equal payloads":   {[]stored{payment.appliedIn("a", "payments|17"), equalRefund.appliedIn("b", "refunds|17")}, "17", "", "refused: 'payments|17', 'refunds|17'"},
		"one of these":     {[]stored{payment, equalRefund, payment.deadIn("a", "payments|17")}, "payments|17", "", "[a outbox] left [outbox]"},
		"two rows":         {[]stored{payment, refund}, "17", "", "refused: 'payments|17', 'refunds|17'"},
		"two consumers":    {[]stored{payment.appliedIn("a", "17"), refund.appliedIn("b", "17")}, "17", "", "refused: 17 --consumer a, 17 --consumer b"},
		"with and without": {[]stored{payment.appliedIn("a", "17"), refund.appliedIn("a", "eu|17")}, "17", "", "refused: '|17', 'eu|17'"},
		"the one without":  {[]stored{payment.appliedIn("a", "17"), refund.appliedIn("a", "eu|17")}, "|17", "", "[a] left []"},
		"two own IDs":      {[]stored{payment.deadIn("a", "p"), bobsPayment.deadIn("a", "q")}, "17", "", "refused: p, q"},
		"one tenant":       {tenants, "eu|17", "", "[a outbox] left []"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.Thorough = true
			s.put(c.all...)
			if got := s.erase(c.id, c.consumer); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestEraseWarnsOfAConsumerWhoseIDItCannotKnow(t *testing.T) {
	order := letter("orders", "", "17", "ann")
	for warnings, received := range []stored{order.deadIn("c", "own"), order.appliedIn("c", "own")} {
		s, ctx := newShop(t), t.Context()
		s.put(order, received)
		must.Succeed(s.t, s.mem.ChangeSettings(ctx, "c", func(c *settings.Settings, _ time.Time) { c.Scope, c.OwnID = settings.NoScope, true }))
		plan, err := s.PlanErase(ctx, EraseOptions{Query: erasure.Query{ID: "17"}, Force: true})
		must.Succeed(s.t, err)
		if r, err := plan.Preview(ctx, ada); err != nil || len(r.Warnings) != warnings {
			t.Errorf("Preview returned %q, %v; want %d warnings", r.Warnings, err, warnings)
		}
	}
}
