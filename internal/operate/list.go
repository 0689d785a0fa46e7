package operate

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

// A ListFilter selects parked or dead messages, or entries of the audit log.
type ListFilter struct {
	Consumer string // "": all
	HeldAs   string // the reason; "": any
	Error    string // text of the last error, see matches; "": any
	Cause    string // see causeID; "": any
	After    int64  // the position at which the previous page ended; 0: begin
	Limit    int
}

type heldListJSON struct {
	Messages []heldJSON `json:"messages"`
	Next     int64      `json:"next_after,omitempty"`
}

type heldJSON struct {
	Consumer     string       `json:"consumer"`
	MessageID    string       `json:"message_id"`
	State        yekbar.State `json:"state"`
	Reason       string       `json:"reason"`
	Attempts     int          `json:"attempts"`
	Errors       []string     `json:"errors"`
	HeldAt       *time.Time   `json:"held_at"`
	DueAt        *time.Time   `json:"due_at,omitempty"`
	Position     int64        `json:"position"`
	Ordered      bool         `json:"ordered"`
	OrderingKey  string       `json:"ordering_key"`
	Topic        string       `json:"topic"`
	PayloadBytes int          `json:"payload_bytes"`
}

func newHeldJSON(h *yekbar.HeldMessage) heldJSON {
	j := heldJSON{
		Consumer: h.Consumer, MessageID: h.MessageID, State: h.State, Reason: h.Reason, Attempts: h.Attempts, Errors: h.Errors,
		HeldAt: timeJSON(h.At), Position: h.Position, Ordered: h.Ordered, OrderingKey: h.Message.OrderingKey, Topic: h.Message.Topic,
		PayloadBytes: len(h.Message.Payload),
	}
	if h.State == yekbar.StateParked {
		j.DueAt = timeJSON(h.Due)
	}
	if j.Errors == nil {
		j.Errors = []string{}
	}
	return j
}

// A listed message has no payload, so that a page of large messages needs little memory.
type listed struct {
	heldJSON
	at, due   time.Time
	lastError string
}

// List lists parked or dead messages, newest first.
func (o *Operator) List(ctx context.Context, state yekbar.State, f ListFilter) error {
	s, err := o.store()
	if err != nil {
		return err
	}
	if err := checkReason(f.HeldAs); err != nil {
		return err
	}
	if f.Consumer != "" {
		if _, err := o.Known(ctx, f.Consumer); err != nil {
			return err
		}
	}
	var messages []listed
	for h, err := range s.Held(ctx, yekbar.HeldFilter{Consumer: f.Consumer, Reason: f.HeldAs, State: state, After: f.After}) {
		if err != nil {
			return err
		}
		if last := lastError(h); matches(last, f.Error) && hasCause(last, f.Cause) {
			messages = append(messages, listed{newHeldJSON(h), h.At, h.Due, last})
		}
		if len(messages) > f.Limit {
			break
		}
	}
	var next int64
	if len(messages) > f.Limit {
		messages = messages[:f.Limit]
		next = messages[f.Limit-1].Position
	}
	if o.JSON {
		list := heldListJSON{Messages: []heldJSON{}, Next: next}
		for _, h := range messages {
			list.Messages = append(list.Messages, h.heldJSON)
		}
		return o.printJSON(list)
	}
	return o.listText(ctx, state, f, messages, next)
}

func (o *Operator) listText(ctx context.Context, state yekbar.State, f ListFilter, messages []listed, next int64) error {
	if len(messages) == 0 {
		after := ""
		if f.After > 0 {
			after = " after position " + strconv.FormatInt(f.After, 10)
		}
		return o.say("no %s messages%s", state, after)
	}
	now, err := o.Now(ctx)
	if err != nil {
		return err
	}
	for _, h := range messages {
		id := words.ShellQuote(h.MessageID)
		if f.Consumer == "" {
			id = words.ShellQuote(h.Consumer) + " " + id
		}
		if err := o.say("%s", id); err != nil {
			return err
		}
		about := fmt.Sprintf("%s, %s for %s, %s", h.Reason, state, words.Age(now, h.at), words.Plural(h.Attempts, "attempt", "attempts"))
		if state == yekbar.StateParked {
			about += ", " + dueText(now, h.due)
		}
		if k := h.OrderingKey; k != "" {
			about += ", key " + words.Safe(k)
		}
		if err := o.say("    %s", o.cut(about, 4)); err != nil {
			return err
		}
		if h.lastError != "" {
			if err := o.say("    %s", o.cut(innermostFirst(h.lastError), 4)); err != nil {
				return err
			}
		}
	}
	if next > 0 {
		parts := append(f.words(string(state), "list"), "--limit", strconv.Itoa(f.Limit), "--after", strconv.FormatInt(next, 10))
		err = o.say("\nnext: %s", o.command(parts...))
	}
	if state == yekbar.StateDead && f.Consumer != "" && f.HeldAs+f.Error+f.Cause != "" && !needsALook(f.HeldAs) {
		parts := append(f.words("dead", "replay"), "--all", "--reason", "TEXT")
		err = errors.Join(err, o.say("\nreplay all of these: %s", o.commandWith(parts, nil)))
	}
	return err
}

// words returns a command with the flags that select the same messages.
func (f ListFilter) words(command ...string) []string {
	if f.Consumer != "" {
		command = append(command, f.Consumer)
	}
	if f.HeldAs != "" {
		command = append(command, "--held-as", f.HeldAs)
	}
	if strings.HasPrefix(f.Error, "-") { // as a word of its own it would be a flag
		command = append(command, "--error="+f.Error)
	} else if f.Error != "" {
		command = append(command, "--error", f.Error)
	}
	if f.Cause != "" {
		command = append(command, "--cause", f.Cause)
	}
	return command
}
