package liveshop

import (
	"encoding/json"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const keyHeader = "Idempotency-Key"

// A provider is a pretend payment provider. It charges a card once for each key, and twice if an
// order comes with two keys.
type provider struct {
	mu       sync.Mutex
	payments []*payment
	count    int // of all payments, also forgotten ones
}

// A payment is a charge that the provider has made.
type payment struct {
	ID, Key string
	Bill    bill
	At      time.Time
	Calls   int
}

// charge handles POST /charges.
func (p *provider) charge(w http.ResponseWriter, r *http.Request) {
	var b bill
	if json.NewDecoder(r.Body).Decode(&b) != nil || r.Header.Get(keyHeader) == "" {
		http.Error(w, "a charge needs a key and a bill", http.StatusBadRequest)
		return
	}
	made := p.book(r.Header.Get(keyHeader), b)
	if b.Order == orderID(unclearOrder) && p.callsFor(b.Order) == 1 {
		panic(http.ErrAbortHandler) // net/http closes the connection
	}
	w.WriteHeader(http.StatusCreated)
	_, _ = w.Write(asJSON(map[string]string{"id": made.ID, "status": paid})) // the shop may be gone
}

// book makes a payment, unless the key has one.
func (p *provider) book(key string, b bill) payment {
	p.mu.Lock()
	defer p.mu.Unlock()
	made := p.find(key)
	if made == nil {
		p.count++
		made = &payment{ID: fmt.Sprintf("ch_%06d", p.count), Key: key, Bill: b, At: time.Now()}
		p.payments = append(p.payments, made)
	}
	made.Calls++
	return *made
}

// find returns nil if the key has no payment. The caller holds mu.
func (p *provider) find(key string) *payment {
	if i := slices.IndexFunc(p.payments, func(made *payment) bool { return made.Key == key }); i >= 0 {
		return p.payments[i]
	}
	return nil
}

// callsFor returns how often the provider was asked to charge an order.
func (p *provider) callsFor(orderID string) (calls int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, made := range p.payments {
		if made.Bill.Order == orderID {
			calls += made.Calls
		}
	}
	return calls
}

// chargedTwice returns the orders that have more than one payment.
func (p *provider) chargedTwice() (orderIDs []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	payments := map[string]int{}
	for _, made := range p.payments {
		payments[made.Bill.Order]++
		if payments[made.Bill.Order] == 2 {
			orderIDs = append(orderIDs, made.Bill.Order)
		}
	}
	return orderIDs
}

// forget forgets old payments, except those of the first orders.
func (p *provider) forget(before time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := orderID(firstOrders)
	p.payments = slices.DeleteFunc(p.payments, func(made *payment) bool { return made.At.Before(before) && made.Bill.Order >= first })
}

// search is the page on which a person looks a key up.
func (p *provider) search(w http.ResponseWriter, r *http.Request) {
	page := struct {
		Key, Amount string
		Found       payment
	}{Key: strings.TrimSpace(r.URL.Query().Get("key"))}
	p.mu.Lock()
	if made := p.find(page.Key); made != nil {
		page.Found, page.Amount = *made, fmt.Sprintf("%.2f %s", float64(made.Bill.Amount)/100, made.Bill.Currency)
	}
	p.mu.Unlock()
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'")
	_ = searchPage.Execute(w, page) // the browser may be gone
}

var searchPage = template.Must(template.New("").Parse(`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Pretend Payments</title>
<style>
:root { color-scheme: light dark }
body { font: 16px/1.5 system-ui, sans-serif; max-width: 34rem; margin: 12vh auto; padding: 0 1rem; overflow-wrap: anywhere }
form { display: flex; flex-wrap: wrap; gap: .5rem; margin: 1.5rem 0 }
label { width: 100%; font-weight: 600 }
input { flex: 1; min-width: 0; font: 15px ui-monospace, monospace; padding: .5rem }
button { font: inherit; padding: .4rem 1rem }
th { text-align: start; padding-inline-end: 1.5rem; font-weight: 400; opacity: .75 }
</style>
<h1>Pretend Payments</h1>
<p>The demo's payment provider. No real card is charged.</p>
<form>
<label for="key">Idempotency key</label>
<input id="key" name="key" value="{{.Key}}" required autofocus autocomplete="off" spellcheck="false">
<button>Search</button>
</form>
{{if .Found.ID}}
<h2>The card was charged</h2>
<table>
<tr><th>Charge</th><td>{{.Found.ID}}</td></tr>
<tr><th>Order</th><td>{{.Found.Bill.Order}}</td></tr>
<tr><th>Amount</th><td>{{.Amount}}</td></tr>
<tr><th>Time</th><td>{{.Found.At.UTC.Format "15:04:05 UTC"}}</td></tr>
</table>
<p>So the call was made. Say so in the console.</p>
{{else if .Key}}
<h2>No charge has this key</h2>
<p>The console shows the key of an unclear call under Effects. It is not the order's number.</p>
{{end}}
</html>
`))
