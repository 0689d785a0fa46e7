package natsbroker

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
)

// confirmations passes the server's answers to the calls of Publish. The client library
// can do this as well (PublishMsgAsync), but that costs as much again as the sending: it
// makes channels for each message, and decodes each answer.
type confirmations struct {
	window int   // how many messages may be unconfirmed, in all calls together
	link   *link // may be nil

	mu          sync.Mutex
	inbox       *nats.Subscription    // for the answers; nil before the first message
	missed      bool                  // an answer has not arrived in inbox
	prefix      string                // begins each message's reply subject; its number follows
	lastNumber  int64                 // a number is never used again, because an answer may be late
	unconfirmed map[int64]sentMessage // by number

	// full is set when the window is full, and reset when half of it is free. Then all
	// messages that wait for room continue, and none is overtaken for ever.
	full    bool
	hasRoom sync.Cond // signals that the window has room, or that a call has ended
}

// A sentMessage was sent, and has no answer yet.
type sentMessage struct {
	call  *publishCall
	index int
	size  int
	at    time.Time
}

// A publishCall is one call of Publish.
type publishCall struct {
	errs      []error        // by message
	withoutID []bool         // by message: send it without its ID, by which the server would drop it
	open      sync.WaitGroup // counts messages without an answer
	ended     error          // why the call no longer waits; guarded by confirmations.mu
}

func newConfirmations(window int, l *link) *confirmations {
	c := &confirmations{window: window, link: l, unconfirmed: map[int64]sentMessage{}}
	c.hasRoom.L = &c.mu
	return c
}

// subscribe subscribes to the answers, unless that has been done. After a missed answer it
// subscribes again. The server ends a subscription if the user loses the right to it, even briefly.
func (c *confirmations) subscribe(nc *nats.Conn) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inbox != nil && !c.missed {
		return nil
	}

	if c.prefix == "" {
		c.prefix = nc.NewInbox() + "."
	}
	inbox, err := nc.Subscribe(c.prefix+"*", c.handleAnswer)
	if err != nil {
		return err
	}

	// Drain still passes on the answers that the old subscription has got for other calls.
	if c.inbox != nil {
		_ = c.inbox.Drain() // fails only if the connection is closed
	}
	c.inbox = inbox
	c.missed = false
	return nil
}

// close ends the subscription.
func (c *confirmations) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inbox != nil {
		_ = c.inbox.Unsubscribe() // fails only if the connection is closed
	}
}

// register waits until the window has room for a message. It returns the message's number,
// and the subject for its answer.
func (c *confirmations) register(call *publishCall, index, size int) (number int64, reply string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for call.ended == nil && c.full {
		c.hasRoom.Wait()
	}
	if call.ended != nil {
		return 0, "", call.ended
	}

	c.lastNumber++
	number = c.lastNumber
	c.unconfirmed[number] = sentMessage{call: call, index: index, size: size, at: time.Now()}
	c.link.addUnconfirmed(size)
	c.full = len(c.unconfirmed) >= c.window
	call.open.Add(1)
	return number, c.prefix + strconv.FormatInt(number, 10), nil
}

// resolve notes the result of a message, unless it already has one.
func (c *confirmations) resolve(number int64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m, ok := c.unconfirmed[number]; ok {
		c.resolveLocked(number, m, err)
	}
}

// resolveLocked is resolve for a caller that holds c.mu.
func (c *confirmations) resolveLocked(number int64, m sentMessage, err error) {
	delete(c.unconfirmed, number)
	c.link.addUnconfirmed(-m.size)
	m.call.errs[m.index] = err
	m.call.open.Done()

	if c.full && len(c.unconfirmed) <= c.window/2 {
		c.full = false
		c.hasRoom.Broadcast()
	}
}

// abandon ends a call. err becomes the result of its unconfirmed messages, and of all that it still
// tries to send.
func (c *confirmations) abandon(call *publishCall, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	// The call may be waiting in register.
	call.ended = err
	c.hasRoom.Broadcast()

	for number, m := range c.unconfirmed {
		if m.call == call {
			c.resolveLocked(number, m, err)
		}
	}
}

// hasOverdue reports whether expire would fail a message.
func (c *confirmations) hasOverdue(call *publishCall, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.unconfirmed {
		if m.isOverdue(call, now) {
			return true
		}
	}
	return false
}

func (m sentMessage) isOverdue(call *publishCall, now time.Time) bool {
	return m.call == call && now.Sub(m.at) >= confirmTimeout
}

// expire fails those messages of a call that have waited too long for their answers.
func (c *confirmations) expire(call *publishCall, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for number, m := range c.unconfirmed {
		if m.isOverdue(call, now) {
			c.missed = true
			c.resolveLocked(number, m, fmt.Errorf("%w: no confirmation for %v", broker.ErrOutage, confirmTimeout))
		}
	}
}

// handleAnswer passes an answer of the server to the call that waits for it.
func (c *confirmations) handleAnswer(msg *nats.Msg) {
	number, err := strconv.ParseInt(msg.Subject[len(c.prefix):], 10, 64)
	if err == nil {
		c.resolve(number, parseConfirmation(msg))
	}
}

// parseConfirmation returns nil if the server confirms that it stored the message, and
// otherwise its error. If it dropped a repeated message, that is a repeatError.
func parseConfirmation(msg *nats.Msg) error {
	// The server itself answers with this status if nobody subscribes to the subject.
	if len(msg.Data) == 0 && msg.Header.Get("Status") == "503" {
		return jetstream.ErrNoStreamResponse
	}
	if isPlainConfirmation(msg.Data) {
		return nil
	}

	var answer struct {
		Stream    string              `json:"stream"`
		Sequence  uint64              `json:"seq"`
		Duplicate bool                `json:"duplicate"`
		Error     *jetstream.APIError `json:"error"`
	}
	if err := json.Unmarshal(msg.Data, &answer); err != nil {
		return jetstream.ErrInvalidJSAck
	}

	switch {
	case answer.Error != nil:
		return answer.Error
	case answer.Stream == "":
		return jetstream.ErrInvalidJSAck // a subscriber that is no stream has answered
	case answer.Duplicate:
		return repeatError{stream: answer.Stream, sequence: answer.Sequence}
	}
	return nil
}

// isPlainConfirmation recognises the usual answer, which saves decoding it. If it returns false,
// the answer may still be a confirmation.
func isPlainConfirmation(answer []byte) bool {
	return bytes.HasPrefix(answer, []byte(`{"stream":"`)) &&
		!bytes.Contains(answer, []byte(`"error"`)) &&
		!bytes.Contains(answer, []byte(`"duplicate"`))
}

// A repeatError says that the server dropped a message, because it knows its ID from
// an earlier message. That one was stored at sequence, and may have been deleted since.
type repeatError struct {
	stream   string
	sequence uint64
}

func (e repeatError) Error() string {
	return fmt.Sprintf("the server dropped it as a repeat of message %d in the stream %q", e.sequence, e.stream)
}
