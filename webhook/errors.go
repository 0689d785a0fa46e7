package webhook

import (
	"fmt"
	"net/http"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/errorkind"
	"github.com/yekbar-go/yekbar/internal/text/retryafter"
)

// A meaning says how the outbox must treat a message that was not published.
type meaning uint8

const (
	failure   meaning = iota // the message may be the cause: try again, and count the attempt
	outage                   // any message would fail: try again, and count no attempt
	permanent                // no later attempt can succeed
)

// A statusMeaning is the meaning of the HTTP statuses from first to last.
type statusMeaning struct {
	first, last int
	meaning     meaning
	is          error  // what errors.Is finds; may be nil
	advice      string // what to check
}

// statusMeanings has the answers that don't mean success. Statuses that are missing
// here count an attempt.
//
// An answer about the sender, the URL or the server is not the message's fault.
// Only an answer that the message itself is too large is permanent. 400, 403 and
// 422 are not: receivers also send them for a wrong signature, as while a secret is
// being changed.
var statusMeanings = []statusMeaning{
	{300, 399, outage, nil, "redirects are not followed: use the URL to which it redirects"},
	{400, 400, failure, nil, "does it expect this format, and is the secret the receiver's?"},
	{401, 401, outage, nil, "is the secret the receiver's, and is the clock right?"},
	{403, 403, failure, nil, "is the secret the receiver's, and does a firewall refuse the content?"},
	{404, 405, failure, broker.ErrUnroutable, "the receiver doesn't accept messages there; is the URL right?"},
	{407, 407, outage, nil, "the proxy wants credentials"},
	{408, 408, outage, nil, ""},
	{410, 410, failure, broker.ErrUnroutable, "the receiver has stopped accepting messages there; is the URL right?"},
	{413, 413, permanent, broker.ErrTooLarge, ""},
	{425, 425, outage, nil, ""},
	{429, 429, outage, nil, ""},
	{431, 431, permanent, broker.ErrTooLarge, "its headers are too large"},
	{502, 504, outage, nil, ""},
	{511, 511, outage, nil, "the network wants a login"},
	{521, 526, outage, nil, ""}, // Cloudflare can't reach the server behind it
	{530, 530, outage, nil, ""}, // the same
}

// meaningOf returns what a status means.
func meaningOf(status int) statusMeaning {
	for _, m := range statusMeanings {
		if m.first <= status && status <= m.last {
			return m
		}
	}
	return statusMeaning{first: status, last: status}
}

// A mappedError says why a message was not published. It has a text of its own,
// because those of package broker's errors would mislead. errors.Is finds these
// errors all the same.
type mappedError struct {
	text string
	is   []error
}

func (e *mappedError) Error() string   { return e.text }
func (e *mappedError) Unwrap() []error { return e.is }

// answerError returns the error for an answer that doesn't mean success.
func (p *Publisher) answerError(m *yekbar.Message, host string, answer *http.Response) error {
	status := meaningOf(answer.StatusCode)
	pause := retryafter.Parse(answer.Header.Get("Retry-After"), p.config.Now())
	switch {
	case answer.StatusCode == http.StatusConflict && pause > 0:
		status.meaning = outage // another copy is being handled
	case answer.StatusCode == http.StatusTooManyRequests:
		pause = max(pause, time.Second) // pause even if the receiver didn't say how long
	}

	e := &mappedError{text: fmt.Sprintf("yekbar/webhook: a message to %q: %s answered %d %s", m.Topic, host, answer.StatusCode, http.StatusText(answer.StatusCode))}
	if status.advice != "" {
		e.text += ": " + status.advice
	}
	if status.is != nil {
		e.is = append(e.is, status.is)
	}

	err := errorkind.With(e, errorkind.HTTP, answer.StatusCode)
	switch status.meaning {
	case outage:
		e.is = append(e.is, broker.ErrOutage)
	case permanent:
		return yekbar.Permanent(err)
	}

	if pause > 0 {
		return yekbar.RetryAfter(err, pause)
	}
	return err
}
