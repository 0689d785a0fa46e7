package sim

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
)

// request lets clients send a new request. An impatient user sends it twice, and a faulty
// client uses its key for another body.
func (w *world) request() {
	w.mu.Lock()
	defer w.mu.Unlock()
	it := w.newItem("h", "", "flaky", "long", "timeout", "stuck", "")
	w.add(it, "unordered")
	all := []*item{it}
	switch again := pick(w.random, "copy", "copy", "conflict", ""); {
	case again == "copy" && w.on[again]:
		all = append(all, it)
	case again == "conflict" && w.on[again]:
		other := w.newItem("h", "", "")
		other.id, other.twin, it.twin = it.id, it, other
		w.add(other, "unordered")
		all = append(all, other)
	}
	for _, it := range all {
		w.clients++
		go w.client(it)
	}
}

// client sends a request to one process after the other, until it has a final answer.
func (w *world) client(it *item) {
	defer w.locked(func() { w.clients-- })
	for over := false; !over; w.pause(3 * time.Second) {
		var p *process
		w.locked(func() { p, over = w.live[w.random.IntN(w.slots)], w.violation != "" })
		if p == nil {
			continue
		}
		answer, err := call(background, p, web, "request "+it.name, func(ctx context.Context) (*httptest.ResponseRecorder, error) {
			return p.post(ctx, it), nil
		})
		if err == nil && answer.Code < http.StatusInternalServerError && answer.Code != http.StatusConflict {
			w.locked(func() { w.checkAnswer(it, answer.Code, answer.Body.String()) })
			return
		}
	}
}

func (p *process) post(ctx context.Context, it *item) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/orders", strings.NewReader(it.name))
	r.Header.Set("Idempotency-Key", it.id)
	answer := httptest.NewRecorder()
	p.shop.ServeHTTP(answer, r)
	return answer
}

// serve is the function behind httpkey. Each of its calls gives another answer.
func (p *process) serve(w http.ResponseWriter, r *http.Request, tx any) error {
	name, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	if err := p.handle(r.Context(), tx, &yekbar.Message{Payload: name}); err != nil {
		return err
	}
	answer := fmt.Sprintf("ordered by %s at %v", p.name, time.Since(p.began))
	p.locked(func() { p.atCommit(tx, func() { p.items[string(name)].answer = answer }) })
	w.WriteHeader(http.StatusCreated)
	_, err = io.WriteString(w, answer)
	return err
}
