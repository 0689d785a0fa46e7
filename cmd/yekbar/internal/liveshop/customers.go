package liveshop

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/google/uuid"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// Orders have numbers from 0. These go wrong:
const (
	lateOrders   = 40             // the orders before this one name articles that are imported too late
	textOrder    = lateOrders     // has its units as text
	unclearOrder = lateOrders + 1 // the answer to its charge is lost
	firstOrders  = lateOrders + 2 // the number of all these
)

const (
	ordersPerSecond = 3
	repeatEvery     = 25 // one in so many requests and messages comes twice
)

var (
	knownArticles = []string{"WX-1007", "WX-1012", "WX-1130", "WX-1288", "WX-1406"}
	// lateArticles has some articles more often, because more customers order them.
	lateArticles = []string{"WX-2041", "WX-2044", "WX-2041", "WX-2050", "WX-2041", "WX-2044", "WX-2041", "WX-2042", "WX-2044", "WX-2041"}
)

// orderID returns IDs that sort as their numbers do, for the first months.
func orderID(n int) string { return fmt.Sprintf("order-%d", 10884200+n) }

// goWrong places the first orders, and returns when they need a person.
func (s *Shop) goWrong(ctx context.Context) error {
	if err := s.importArticles(ctx, knownArticles); err != nil {
		return err
	}
	for n := range firstOrders {
		if err := s.order(ctx, n); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for consumer, dead := range map[string]int64{inventory: lateOrders + 1, chargeCard: 1} {
		for {
			held, err := database.BackendOf(s.store).CountHeld(ctx, consumer)
			if err != nil {
				return fmt.Errorf("wait for the first orders to fail in %s: %w", consumer, err)
			}
			if held.Dead >= dead {
				break
			}
			wait.For(ctx, 50*time.Millisecond)
		}
	}
	return s.importArticles(ctx, lateArticles)
}

// keepOrdering places orders until ctx ends. Their rate rises and falls by a third.
func (s *Shop) keepOrdering(ctx context.Context) error {
	began := time.Now()
	for n := firstOrders; ; n++ {
		minutes := time.Since(began).Minutes()
		rate := ordersPerSecond * (1 + 0.2*math.Sin(minutes/1.1) + 0.13*math.Sin(minutes/7))
		if !wait.For(ctx, time.Duration((0.5+rand.Float64())/rate*float64(time.Second))) {
			return nil
		}
		_ = s.order(ctx, n) // the console shows failed requests, and the next customer may have more luck
	}
}

// order sends order n to the checkout, now and then twice.
func (s *Shop) order(ctx context.Context, n int) error {
	customer := fmt.Sprintf("customer-%d", 10000+n*7919%90000)
	o := order{
		Order: orderID(n), Customer: customer, Article: knownArticles[n%len(knownArticles)], Units: 1 + n%3,
		Email: customer + "@mail.example", PaymentMethod: "pm_" + uuid.NewString()[:8],
	}
	if n < lateOrders {
		o.Article = lateArticles[n%len(lateArticles)]
	}
	body, key := asJSON(o), uuid.NewString()
	if n == textOrder {
		body = bytes.Replace(body, fmt.Appendf(nil, `"units":%d`, o.Units), []byte(`"units":"two"`), 1)
	}
	_, err := s.post(ctx, "/checkout", key, body)
	if err == nil && n%repeatEvery == 0 {
		_, err = s.post(ctx, "/checkout", key, body)
	}
	return err
}

// post sends one request with an idempotency key, and returns the answer.
func (s *Shop) post(ctx context.Context, path, key string, body []byte) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set(keyHeader, key)
	response, err := effect.HTTPClient(s.client).Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		return nil, fmt.Errorf("POST %s: %s", path, response.Status)
	}
	return io.ReadAll(response.Body)
}
