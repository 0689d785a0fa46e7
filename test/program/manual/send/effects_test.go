package send_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

const (
	apiKey      = "test-key"
	ordersTable = `CREATE TABLE orders (id text PRIMARY KEY, sku text, units int, status text, payment text)`
)

// Charge is the body of the request.
type Charge struct {
	Order string `json:"order"`
	Card  string `json:"card"` // the provider's token, never a card number
	Cents int64  `json:"cents"`
}

// Purchase is the payload of the incoming message.
type Purchase struct {
	Item   Order  `json:"item"`
	Charge Charge `json:"charge"`
}

func sell(charges *effect.Effect[pgx.Tx]) yekbar.Handler[pgx.Tx] {
	return yekbar.JSON(func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, p Purchase) error {
		if err := takeStock(ctx, tx, m, p.Item); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `INSERT INTO orders VALUES ($1, $2, $3, 'unpaid')`,
			p.Charge.Order, p.Item.SKU, p.Item.Units)
		if err != nil {
			return fmt.Errorf("insert order: %w", err)
		}
		return charges.PlanJSON(ctx, tx, "", p.Charge)
	})
}

// Payment is the body of the provider's response.
type Payment struct {
	ID     string `json:"id"`
	Status string `json:"status"` // such as "paid" or "declined"
}

func storePayment(ctx context.Context, tx pgx.Tx, _ *effect.Call, c Charge, p Payment) error {
	switch p.Status {
	case "": // a response in another format, or a person has given no answer
		return yekbar.Permanent(errors.New("the answer has no payment status"))
	case "declined":
		_, err := tx.Exec(ctx, `UPDATE stock SET units = stock.units + o.units
			FROM orders o WHERE o.id = $1 AND o.sku = stock.sku`, c.Order)
		if err != nil {
			return fmt.Errorf("return stock: %w", err)
		}
	}
	_, err := tx.Exec(ctx, `UPDATE orders SET status = $1, payment = $2 WHERE id = $3`,
		p.Status, p.ID, c.Order)
	return err
}

type search struct{ provider effect.HTTP }

func (s search) ask(ctx context.Context, call *effect.Call) (answer []byte, done bool, err error) {
	var c Charge
	if err := json.Unmarshal(call.Payload, &c); err != nil {
		return nil, false, err
	}
	address := s.provider.URL + "?order=" + url.QueryEscape(c.Order)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, false, err
	}
	request.Header = s.provider.Header.Clone()

	response, err := effect.HTTPClient(nil).Do(request)
	if err != nil {
		return nil, false, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, false, fmt.Errorf("search payments: status %d", response.StatusCode)
	}

	var payments []Payment
	if err := json.NewDecoder(response.Body).Decode(&payments); err != nil {
		return nil, false, err
	}
	for _, p := range payments {
		if p.Status != "declined" { // a declined payment may belong to an earlier call
			answer, err = json.Marshal(p) // for storePayment
			return answer, true, err
		}
	}
	return nil, false, nil // no money was taken, so the worker makes the call again
}

func TestEffects(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/send/effects.md")
	shop := manual.NewShop(t, page)
	app, source := shop.Service()
	stub := &providerStub{remembersKeys: true}
	chargesURL := stub.start(t)
	page.Run("psql")

	provider := effect.HTTP{
		URL:      chargesURL,
		Header:   http.Header{"Authorization": {"Bearer " + apiKey}},
		Statuses: effect.Statuses{402: effect.AsAnswer}, // a declined card is an answer too
	}
	app.Check(provider.Validate()) // a malformed URL or header then stops the start

	config := effect.Config{
		Repeat: 23 * time.Hour, // only if your provider remembers idempotency keys for longer
		Rate:   50,             // calls per second, in all processes together
	}
	charges := app.Effect("charge-card", provider.Do, effect.ThenJSON(storePayment), config)
	app.Consume("inventory", source, sell(charges))

	shop.Start(app)
	page.Run("go run ./send")
	page.Run("go run ./send")
	page.Await("psql")
	shop.AwaitNumber(`SELECT units FROM stock`, 98)

	shop.Send("order-3", purchase("A3", "lost-response"))
	awaitText(t, shop.Log, "may have taken effect")
	shop.AwaitNumber(`SELECT count(*) FROM orders WHERE status = 'paid'`, 2)
	stub.wantOnePayment(t, "A1", "A2", "A3")

	// A 402 in another format changes nothing, until a person gives the answer.
	shop.Send("order-4", purchase("A4", "other-format"))
	const dead = `FROM yekbar.held_messages WHERE state = 'dead'`
	shop.AwaitNumber(`SELECT count(*) `+dead, 1)
	shop.AwaitNumber(`SELECT count(*) FROM orders WHERE status = 'unpaid'`, 1)
	shop.AwaitNumber(`SELECT units FROM stock`, 94)

	var id string
	check(t, shop.Pool.QueryRow(t.Context(), `SELECT message_id `+dead).Scan(&id))
	page.Must(`echo '{"status": "declined"}' > charge.json`)
	page.Must("yekbar effects resolve charge-card " + id + " --done --answer charge.json --reason declined")
	shop.AwaitNumber(`SELECT units FROM stock`, 96)
}

func TestEffectsWithAsk(t *testing.T) {
	t.Parallel()
	shop := newShop(t)
	shop.Exec(ordersTable)
	app, source := shop.Service()
	stub := &providerStub{}
	provider := effect.HTTP{URL: stub.start(t), Header: http.Header{"Authorization": {"Bearer " + apiKey}}}

	config := effect.Config{Ask: search{provider}.ask, Rate: 50}

	config.Timeout = 3 * time.Second // the worker asks after twice this time
	charges := app.Effect("charge-card", provider.Do, effect.ThenJSON(storePayment), config)
	app.Consume("inventory", source, sell(charges))
	shop.Start(app)
	shop.Send("order-1", purchase("A1", "lost-response"))
	shop.Send("order-2", purchase("A2", "lost-request"))
	shop.AwaitNumber(`SELECT count(*) FROM orders WHERE status = 'paid'`, 2)
	shop.AwaitNumber(`SELECT units FROM stock`, 96)
	stub.wantOnePayment(t, "A1", "A2")
}

func chargeIsUnknown(t *testing.T, store *pgxstore.Store) bool {
	filter := yekbar.HeldFilter{Consumer: "charge-card", Reason: yekbar.ReasonUnknown}
	found := false
	for _, err := range store.Held(t.Context(), filter) {
		check(t, err)
		found = true
	}
	return found
}

func TestEffectsWithoutRepeatOrAsk(t *testing.T) {
	t.Parallel()
	shop := newShop(t)
	shop.Exec(ordersTable)
	app, source := shop.Service()
	stub := &providerStub{}
	provider := effect.HTTP{URL: stub.start(t), Header: http.Header{"Authorization": {"Bearer " + apiKey}}}
	charges := app.Effect("charge-card", provider.Do, effect.ThenJSON(storePayment))
	app.Consume("inventory", source, sell(charges))
	shop.Start(app)

	shop.Send("order-1", purchase("A1", "expired"))
	awaitText(t, shop.Log, "reason=permanent")
	if chargeIsUnknown(t, shop.Store) {
		t.Error("a refused charge is unknown")
	}

	shop.Send("order-2", purchase("A2", "lost-response"))
	awaitText(t, shop.Log, "reason=unknown")
	logLine := regexp.MustCompile(`ERROR the message was set aside as dead .* reason=unknown`)
	if !logLine.MatchString(shop.Log.String()) {
		t.Errorf("the log lacks %q:\n%s", logLine, shop.Log)
	}
	if !chargeIsUnknown(t, shop.Store) {
		t.Error("a charge without a response is not unknown")
	}
	stub.wantOnePayment(t, "A2")
}

func purchase(order, card string) string {
	return fmt.Sprintf(`{"item": {"sku": "tea", "units": 2}, "charge": {"order": %q, "card": %q, "cents": 900}}`, order, card)
}

// A providerStub takes payments. A card's name says what goes wrong.
type providerStub struct {
	remembersKeys bool

	mu       sync.Mutex
	seenKeys map[string]bool
	payments map[string][]Payment // by order
}

func (s *providerStub) start(t *testing.T) string {
	s.seenKeys = map[string]bool{}
	s.payments = map[string][]Payment{}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	return server.URL
}

func (s *providerStub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()

	var c Charge
	switch {
	case r.Header.Get("Authorization") != "Bearer "+apiKey:
		w.WriteHeader(http.StatusUnauthorized)
	case r.Method == http.MethodGet:
		earlier := []Payment{{ID: "pay_earlier", Status: "declined"}}
		_ = json.NewEncoder(w).Encode(append(earlier, s.payments[r.FormValue("order")]...))
	case json.NewDecoder(r.Body).Decode(&c) != nil:
		w.WriteHeader(http.StatusBadRequest)
	case c.Card == "other-format":
		http.Error(w, `{"error": "card_declined"}`, http.StatusPaymentRequired)
	default:
		s.charge(w, r.Header.Get("Idempotency-Key"), c)
	}
}

func (s *providerStub) charge(w http.ResponseWriter, key string, c Charge) {
	first := !s.seenKeys[key]
	s.seenKeys[key] = true
	if first && c.Card == "lost-request" {
		w.WriteHeader(http.StatusBadGateway)
		return
	}

	p := Payment{ID: "pay_" + c.Order, Status: "paid"}
	if c.Card == "expired" {
		p.Status = "declined"
		w.WriteHeader(http.StatusPaymentRequired)
	}
	if first || !s.remembersKeys {
		s.payments[c.Order] = append(s.payments[c.Order], p)
	}

	if first && c.Card == "lost-response" {
		w.WriteHeader(http.StatusGatewayTimeout)
		return
	}
	_ = json.NewEncoder(w).Encode(p)
}

func (s *providerStub) wantOnePayment(t *testing.T, orders ...string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, order := range orders {
		if got := s.payments[order]; len(got) != 1 {
			t.Errorf("the order %s has the payments %v, want one", order, got)
		}
	}
}
