package httpkey_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
)

// The naive handlers. All but the first make one mistake.
const (
	noMistake      kind = "no mistake"
	looksThenAdds  kind = "looks for the key, and adds it after the change, to a table without a primary key"
	keyAlone       kind = "ignores caller, method, route and body"
	commitsRefused kind = "commits a change whose answer is an error, and stores that answer"
	claimsBefore   kind = "commits the key before the change"
	answersLater   kind = "stores the answer after COMMIT"
)

// A naiveHandler inserts the key, makes the change and stores the answer, in one
// transaction.
type naiveHandler struct {
	service
	db *sql.DB

	looks      atomic.Int32  // how many requests have looked for their key
	secondLook chan struct{} // closed by the second of them
}

func (h *naiveHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = h.serve(r.Context(), w, r, string(body))
	}
	if err != nil {
		w.Header().Set("Retry-After", "1")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

func (h *naiveHandler) serve(ctx context.Context, w http.ResponseWriter, r *http.Request, item string) error {
	table, request, body := "answers", buyerOf(r)+" "+r.Pattern+" "+r.Header.Get("Idempotency-Key"), r.URL.String()+" "+item
	switch h.Kind {
	case keyAlone:
		request, body = r.Header.Get("Idempotency-Key"), ""
	case looksThenAdds:
		table = "plain_answers"
	}
	replay := func() (known bool, err error) {
		var before, answer string
		err = h.db.QueryRowContext(ctx, fmt.Sprintf("SELECT body, answer FROM %s WHERE request = '%s'", table, request)).Scan(&before, &answer)
		switch {
		case errors.Is(err, sql.ErrNoRows):
			return false, nil
		case err != nil:
			return false, err
		case before != body:
			w.WriteHeader(http.StatusUnprocessableEntity)
		case answer == "":
			http.Error(w, "the first request is still running", http.StatusConflict)
		default:
			write(w, answer)
		}
		return true, nil
	}

	known, err := replay()
	if err == nil && h.Kind == looksThenAdds {
		h.awaitSecondLook(ctx)
	}
	if known || err != nil {
		return err
	}

	add := func(answer string) string {
		return fmt.Sprintf("INSERT INTO %s (request, body, answer) VALUES ('%s', '%s', '%s')", table, request, body, answer)
	}
	if h.Kind == claimsBefore {
		if _, err := h.db.ExecContext(ctx, add("")); err != nil {
			return err
		}
	}
	tx, err := h.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if h.Kind != claimsBefore && h.Kind != looksThenAdds {
		if _, err := tx.ExecContext(ctx, add("")); err != nil {
			_ = tx.Rollback()
			if known, _ := replay(); known { // the first request has committed since
				return nil
			}
			return err
		}
	}
	recorder := httptest.NewRecorder()
	r.Body = io.NopCloser(strings.NewReader(item))
	if err := h.placeSQLOrder(recorder, r, tx); err != nil {
		return err
	}
	answer := fmt.Sprintf("%d %s", recorder.Code, recorder.Body)
	if recorder.Code >= http.StatusBadRequest && h.Kind != commitsRefused {
		write(w, answer)
		return nil
	}
	store := fmt.Sprintf("UPDATE %s SET answer = '%s' WHERE request = '%s'", table, answer, request)
	if h.Kind == looksThenAdds {
		store = add(answer)
	}
	if h.Kind != answersLater {
		if _, err := tx.ExecContext(ctx, store); err != nil {
			return err
		}
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	h.stop("committed")
	if h.Kind == answersLater {
		if _, err := h.db.ExecContext(ctx, store); err != nil {
			return err
		}
	}
	write(w, answer)
	return nil
}

// awaitSecondLook makes two requests overlap. On a busy machine, the first one could otherwise
// commit before any other has a connection.
func (h *naiveHandler) awaitSecondLook(ctx context.Context) {
	if h.looks.Add(1) == 2 {
		close(h.secondLook)
	}

	select {
	case <-h.secondLook:
	case <-ctx.Done():
	}
}

// write sends an answer of the form "201 body".
func write(w http.ResponseWriter, answer string) {
	var status int
	_, _ = fmt.Sscan(answer, &status)
	w.WriteHeader(status)
	_, _ = io.WriteString(w, answer[4:])
}
