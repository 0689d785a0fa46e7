package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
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
	var anonymous bool
	w.locked(func() { anonymous = w.on["anonymous"] && pick(w.random, true, false) })
	for over := false; !over; w.pause(3 * time.Second) {
		var p *process
		w.locked(func() { p, over = w.live[w.random.IntN(w.slots)], w.violation != "" })
		if p == nil {
			continue
		}
		user := loggedIn
		if anonymous {
			user = ""
			anonymous = false
		}
		answer, err := call(background, p, web, "request "+it.name, func(ctx context.Context) (*httptest.ResponseRecorder, error) {
			return p.postAs(ctx, it, user), nil
		})
		if err == nil && isFinal(answer) {
			w.locked(func() { w.checkAnswer(it, answer.Code, answer.Body.String()) })
			return
		}
	}
}

// isFinal reports whether a client stops after an answer. It repeats a failed call of GraphQL, which
// has the status 200, unless that failure is a stored answer.
func isFinal(answer *httptest.ResponseRecorder) bool {
	if answer.Code == http.StatusOK {
		return answer.Header().Get("Idempotency-Replayed") != ""
	}
	return answer.Code < http.StatusInternalServerError && answer.Code != http.StatusConflict
}

// callerOf is httpkey.Config.Caller, with the mistake of printing a missing user.
func callerOf(r *http.Request) string { return cmp.Or(r.Header.Get("User"), "<nil>") }

// loggedIn is the user of all requests that have one.
const loggedIn = "anyone"

func (p *process) post(ctx context.Context, it *item) *httptest.ResponseRecorder {
	return p.postAs(ctx, it, loggedIn)
}

func (p *process) postAs(ctx context.Context, it *item, user string) *httptest.ResponseRecorder {
	target := "/orders"
	if p.on["graphql"] {
		target += "?query=mutation%7Border%7D"
	}
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, target, strings.NewReader(it.name))
	r.Header.Set("Idempotency-Key", it.id)
	r.Header.Set("User", user)
	p.locked(func() { r.Pattern = p.patternOfRoute() })

	answer := httptest.NewRecorder()
	p.shop.ServeHTTP(answer, r)
	return answer
}

// patternOfRoute returns the pattern under which the process serves requests. Every other process
// gets a wider one, once the first pattern has been used. It needs the lock.
func (p *process) patternOfRoute() string {
	// A restore can take the list of routes back to a time before that use.
	if !p.on["widened"] || p.on["restore"] {
		return ""
	}

	answered := slices.ContainsFunc(p.sortedItems(), func(it *item) bool { return it.answer != "" })
	if answered && p.slot%2 == 1 {
		return "POST /{kind}"
	}
	return "POST /orders"
}

// serve is the function behind httpkey. Each of its calls gives another answer.
func (p *process) serve(w http.ResponseWriter, r *http.Request, tx any) error {
	name, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	err = p.handle(r.Context(), tx, &yekbar.Message{Payload: name})
	if errors.Is(err, errFails) && p.on["graphql"] {
		_, err = io.WriteString(w, `{"errors":[{"message":"it fails"}],"data":null}`)
		return err
	}
	if err != nil {
		return err
	}

	answer := fmt.Sprintf("ordered by %s at %v", p.name, time.Since(p.began))
	p.locked(func() { p.atCommit(tx, func() { p.items[string(name)].answer = answer }) })
	w.WriteHeader(http.StatusCreated)
	_, err = io.WriteString(w, answer)
	return err
}
