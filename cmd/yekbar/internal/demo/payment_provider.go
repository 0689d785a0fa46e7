package demo

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

const (
	// keyHeader has the idempotency key of a call to the provider.
	keyHeader = "Idempotency-Key"
	// keyMemory is how long the provider remembers a key. Real ones do so for a
	// day or more.
	keyMemory = 2 * time.Minute
	// mishapEvery is how many new calls there are for each mishap.
	mishapEvery = 15
	// lateAnswer is how late the provider sometimes answers.
	lateAnswer = 200 * time.Millisecond

	goodCard = "4242424242424242"
	badCard  = "4000000000000002" // the provider declines it
)

// A provider is a payment provider that is as strict and as unreliable as real
// ones. It counts the charges of each order.
//
// It answers a call with a known key as it answered the first one. If it has
// forgotten the key, it charges the card again.
type provider struct {
	memory time.Duration

	mu      sync.Mutex
	keys    map[string]keyRecord
	answers map[string]answer // by order
	books   providerBooks
}

// providerBooks are what the provider has counted.
type providerBooks struct {
	Charges  map[string]int `json:"charges"`  // by order
	Declined map[string]int `json:"declined"` // by order
	Calls    int            `json:"calls"`
	Repeated int            `json:"repeated"` // calls with a known key
	Mishaps  int            `json:"mishaps"`
}

// A keyRecord is what the provider remembers about a key.
type keyRecord struct {
	at      time.Time
	request string
	status  int
	answer  answer
}

// A charge is the body of a call.
type charge struct {
	Order string `json:"order"`
	Card  string `json:"card"`
}

// An answer says what has become of a charge.
type answer struct {
	Status string `json:"status"`
	ID     string `json:"id,omitempty"`
}

const (
	paid     = "paid"
	declined = "declined"
	sent     = "sent" // a receipt, not a charge
)

// A mishap is something that goes wrong with a call.
type mishap int

const (
	noMishap      mishap = iota
	late                 // the answer is late
	cutBefore            // the connection breaks before the card is charged
	cutAfter             // the connection breaks after the card was charged
	refused              // there are too many calls at the moment; the card is not charged
	errorCharged         // the card is charged, but the answer is an error, and stays so for this key
	neverAnswered        // the card is charged, but there is no answer
	mishaps              // the number of the kinds
)

func newProvider(memory time.Duration) *provider {
	return &provider{
		memory: memory, keys: map[string]keyRecord{}, answers: map[string]answer{},
		books: providerBooks{Charges: map[string]int{}, Declined: map[string]int{}},
	}
}

// charge handles POST /charges.
func (p *provider) charge(w http.ResponseWriter, r *http.Request) {
	key := r.Header.Get(keyHeader)
	body, err := io.ReadAll(r.Body)
	var c charge
	err = errors.Join(err, json.Unmarshal(body, &c))
	if err != nil || key == "" || c.Order == "" {
		http.Error(w, "a charge needs a key, an order and a card", http.StatusBadRequest)
		return
	}
	record, m := p.take(key, string(body), c)
	switch m {
	case late:
		wait.For(r.Context(), lateAnswer)
	case neverAnswered:
		<-r.Context().Done() // the client has given up
	case cutBefore, cutAfter:
		panic(http.ErrAbortHandler) // net/http closes the connection
	case refused:
		w.Header().Set("Retry-After", "1")
	}
	writeAnswer(w, record)
}

// find handles GET /charges?order=ORDER: what has become of the order's charge?
func (p *provider) find(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	a, ok := p.answers[r.FormValue("order")]
	p.mu.Unlock()
	if !ok {
		http.NotFound(w, r)
		return
	}
	writeAnswer(w, keyRecord{status: http.StatusOK, answer: a})
}

func writeAnswer(w http.ResponseWriter, r keyRecord) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(r.status)
	_ = json.NewEncoder(w).Encode(r.answer) // the client may be gone
}

// take charges the card, unless the key is known. It returns the answer, and
// what goes wrong with it.
func (p *provider) take(key, request string, c charge) (keyRecord, mishap) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.books.Calls++
	if r, ok := p.keys[key]; ok && time.Since(r.at) < p.memory {
		p.books.Repeated++
		if r.request != request {
			return keyRecord{status: http.StatusUnprocessableEntity, answer: answer{Status: "the key was used for another charge"}}, noMishap
		}
		return r, noMishap
	}
	m := p.nextMishap()
	switch m {
	case cutBefore:
		return keyRecord{}, m
	case refused:
		return keyRecord{status: http.StatusTooManyRequests, answer: answer{Status: "too many calls"}}, m
	}
	r := keyRecord{at: time.Now(), request: request, status: http.StatusCreated, answer: p.book(c)}
	if r.answer.Status == declined {
		r.status = http.StatusPaymentRequired
	}
	if m == errorCharged {
		r.status = http.StatusInternalServerError
		r.answer = answer{Status: "internal error"}
	}
	p.keys[key] = r
	return r, m
}

// nextMishap returns what goes wrong with a new call. All kinds have their turn.
func (p *provider) nextMishap() mishap {
	n := p.books.Calls - p.books.Repeated
	if n%mishapEvery != 0 {
		return noMishap
	}
	p.books.Mishaps++
	return late + mishap(n/mishapEvery-1)%(mishaps-late)
}

// book charges the card, or declines it.
func (p *provider) book(c charge) answer {
	a := answer{Status: declined}
	if strings.HasSuffix(c.Card, badCard) {
		p.books.Declined[c.Order]++
	} else {
		p.books.Charges[c.Order]++
		a = answer{paid, fmt.Sprintf("ch_%d", len(p.books.Charges))}
	}
	p.answers[c.Order] = a
	return a
}
