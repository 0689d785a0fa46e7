package operate

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

// textShown and hexShown are how many bytes of a payload are printed.
const (
	textShown = 4096
	hexShown  = 512
)

type showJSON struct {
	heldJSON
	ID          string       `json:"id"`
	Source      string       `json:"source"`
	Type        string       `json:"type"`
	Subject     string       `json:"subject"`
	Time        *time.Time   `json:"time"`
	Headers     []headerJSON `json:"headers"`
	Fingerprint string       `json:"fingerprint"`
	Payload     *bytesJSON   `json:"payload"`
	Raw         *bytesJSON   `json:"raw,omitempty"`
	OrderNotes  []string     `json:"order_notes"`
}

func newShowJSON(h *yekbar.HeldMessage, notes []string) showJSON {
	m := &h.Message
	return showJSON{
		heldJSON: newHeldJSON(h), ID: m.ID, Source: m.Source, Type: m.Type, Subject: m.Subject, Time: timeJSON(m.Time),
		Headers: newHeadersJSON(m.Header), Fingerprint: hex.EncodeToString(h.Fingerprint), Payload: newBytesJSON(m.Payload), Raw: newBytesJSON(h.Raw),
		OrderNotes: append([]string{}, notes...),
	}
}

// Show prints a parked or dead message. If raw is not "", the payload goes to this
// file instead of the terminal. The file must not exist yet. If raw is "-", Show
// writes only the payload, to Out. A message that could not be decoded has no
// payload; its undecoded delivery is used instead.
func (o *Operator) Show(ctx context.Context, state yekbar.State, consumer, messageID, raw string) error {
	h, err := o.held(ctx, state, consumer, messageID)
	if err != nil {
		return err
	}
	content, name := h.Message.Payload, "payload"
	if h.Reason == yekbar.ReasonUndecodable {
		content, name = h.Raw, "delivery"
	}
	if done, err := o.writeFile("--raw", raw, content); done || err != nil {
		return err
	}
	notes, _, err := o.orderNotes(ctx, h)
	switch {
	case err != nil:
		return err
	case o.JSON:
		return o.printJSON(newShowJSON(h, notes))
	}
	if err := o.heldFields(ctx, h); err != nil {
		return err
	}
	for _, n := range notes {
		if err := o.field("order", Wrap(n, 14)); err != nil {
			return err
		}
	}
	if err := o.nextSteps(ctx, h, raw); err != nil {
		return err
	}
	return o.payload(name, content, raw, "--raw FILE")
}

// held returns a message in the given state; "": parked or dead. If there is none, the
// error says what became of the message.
func (o *Operator) held(ctx context.Context, state yekbar.State, consumer, messageID string) (*yekbar.HeldMessage, error) {
	s, err := o.store()
	if err != nil {
		return nil, err
	}
	for h, err := range s.Held(ctx, yekbar.HeldFilter{Consumer: consumer, MessageID: messageID, Limit: 1}) {
		if err != nil {
			return nil, err
		}
		if state == "" || h.State == state {
			return h, nil
		}
	}
	return nil, o.notHeld(ctx, state, consumer, messageID)
}

// notHeld returns an error that says what became of a message that is not in the
// given state; "": neither parked nor dead.
func (o *Operator) notHeld(ctx context.Context, state yekbar.State, consumer, messageID string) error {
	if _, err := o.Known(ctx, consumer); err != nil {
		return err
	}
	s, err := o.store()
	if err != nil {
		return err
	}
	c, err := s.Claim(ctx, consumer, messageID)
	switch {
	case errors.Is(err, yekbar.ErrNoClaim):
		return o.unclaimed(ctx, consumer, messageID)
	case err != nil:
		return err
	case c.State == yekbar.StateApplied:
		return notFound("message %q of consumer %q is not %s: it was applied at %s. To see its claim: %s",
			messageID, consumer, cmp.Or(string(state), "held"), words.Time(c.At), o.command("claims", "show", consumer, messageID))
	case state != "" && c.State != state:
		return notFound("message %q of consumer %q is not %s but %s: %s", messageID, consumer, state, c.State, o.command(string(c.State), "show", consumer, messageID))
	}
	return notFound("message %q of consumer %q was discarded. To take it back: %s",
		messageID, consumer, o.command("dead", "restore", consumer, messageID, "--reason", "TEXT"))
}

// field prints a line like those of fields.
func (o *Operator) field(name, text string) error { return o.say("%-*s  %s", fieldWidth, name, text) }

func (o *Operator) heldFields(ctx context.Context, h *yekbar.HeldMessage) error {
	now, err := o.Now(ctx)
	if err != nil {
		return err
	}
	f := &fields{}
	f.add("consumer", h.Consumer)
	f.add("message", h.MessageID)
	f.addf("state", "%s, %s: %s", h.State, h.Reason, reasons[h.Reason])
	f.addf("since", "%s (%s ago), position %d", words.Time(h.At), words.Age(now, h.At), h.Position)
	if h.State == yekbar.StateParked {
		f.addf("due", "%s (%s)", words.Time(h.Due), dueText(now, h.Due))
	}
	f.addf("attempts", "%d", h.Attempts)
	f.addErrors(h.Attempts, errorsOf(h))
	f.addMessage(&h.Message)
	f.add("fingerprint", fingerprintText(h.Fingerprint))
	return f.write(o.Out)
}

func fingerprintText(f []byte) string {
	if len(f) == 0 {
		return "none"
	}
	return hex.EncodeToString(f)
}

// nextSteps prints the commands that a person may want next. raw is the file
// that has the payload, or "".
func (o *Operator) nextSteps(ctx context.Context, h *yekbar.HeldMessage, raw string) error {
	reason := []string{"--reason", "TEXT"}
	command := func(parts ...string) string { return o.command(append(parts, reason...)...) }
	switch {
	case h.State == yekbar.StateParked:
		return o.field("retry now", command("parked", "now", h.Consumer, h.MessageID))
	case h.Reason == yekbar.ReasonUnknown:
		return errors.Join(o.field("warning", Wrap(doubts[h.Reason], 14)), o.field("next", o.command("effects", "show", h.Consumer, h.MessageID)))
	case h.Reason == yekbar.ReasonUndecodable:
		return errors.Join(o.field("next", "have the producer send it again, then discard this one:"),
			o.field("", command("dead", "discard", h.Consumer, h.MessageID)))
	case !yekbar.MayRepeat(h.Reason) && raw != "":
		return o.field("edit it, then", command("dead", "replay", h.Consumer, h.MessageID, "--payload", raw))
	case !yekbar.MayRepeat(h.Reason):
		return errors.Join(o.field("replay", command("dead", "replay", h.Consumer, h.MessageID)),
			o.field("", "(to correct the payload first, write it to a file with --raw FILE)"))
	}
	err := o.field("warning", Wrap(doubts[h.Reason], 14))
	if h.Reason != yekbar.ReasonConflict {
		return errors.Join(err, o.field("next", "find out what its handler has changed. Then replay it, or discard it:"),
			o.field("", command("dead", "replay", h.Consumer, h.MessageID, "--even-if-applied")),
			o.field("", command("dead", "discard", h.Consumer, h.MessageID)))
	}
	originals, ferr := o.originals(ctx, h)
	err = errors.Join(err, ferr)
	for _, c := range originals {
		err = errors.Join(err, o.field("original", fmt.Sprintf("applied at %s: %s", words.Time(c.At), o.command("claims", "show", h.Consumer, c.messageID))))
	}
	if len(originals) == 0 {
		err = errors.Join(err, o.field("original", "the error above names its ID: "+o.command("claims", "show", h.Consumer, "ID")))
	}
	return errors.Join(err, o.field("next", "compare the two. If this one is not needed:"), o.field("", command("dead", "discard", h.Consumer, h.MessageID)))
}

// writeFile writes content to the file that a flag names. done is true if nothing else
// must be printed.
func (o *Operator) writeFile(flag, file string, content []byte) (done bool, err error) {
	switch file {
	case "":
		return false, nil
	case "-":
		out := o.Out
		if o.Columns == 0 { // a file or a program gets the bytes unchanged
			out = o.Raw
		}
		_, err := out.Write(content)
		return true, err
	}
	// The content may be confidential: only its owner may read the file.
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return false, &UsageError{fmt.Sprintf("%s: %v", flag, err)}
	}
	_, err = f.Write(content)
	return false, errors.Join(err, f.Close())
}

// payload prints content, as text or in hex. If it was written to a file, payload
// prints only the file's name. flag is the one that shows all of a long content.
func (o *Operator) payload(name string, content []byte, file, flag string) error {
	size := words.Plural(len(content), "byte", "bytes")
	switch {
	case file != "":
		return o.field(name, size+", written to "+words.Safe(file))
	case len(content) == 0:
		return o.field(name, "empty")
	}
	kind, shown := "text", content
	if !IsText(content) {
		kind, shown = "not text", content[:min(len(content), hexShown)]
	} else if len(content) > textShown {
		shown = content[:textShown]
		for !utf8.Valid(shown) {
			shown = shown[:len(shown)-1]
		}
	}
	if err := o.field(name, size+", "+kind+":\n"); err != nil {
		return err
	}
	text := string(shown)
	if kind != "text" {
		text = hex.Dump(shown)
	}
	if text[len(text)-1] != '\n' {
		text += "\n"
	}
	if _, err := io.WriteString(o.Out, text); err != nil {
		return err
	}
	if left := len(content) - len(shown); left > 0 {
		return o.say("… and %s more; to see all, use %s", words.Plural(left, "byte", "bytes"), flag)
	}
	return nil
}

// orderNotes says what is known about other messages with the ordering key of h.
// passed is true if later messages may have been applied already.
func (o *Operator) orderNotes(ctx context.Context, h *yekbar.HeldMessage) (notes []string, passed bool, err error) {
	key := h.Message.OrderingKey
	if key == "" {
		return nil, false, nil
	}
	s, err := o.store()
	if err != nil {
		return nil, false, err
	}
	var earlier, later, read int
	for other, err := range s.Held(ctx, yekbar.HeldFilter{Consumer: h.Consumer, Limit: scanLimit}) {
		if err != nil {
			return nil, false, err
		}
		read++
		if other.Message.OrderingKey != key {
			continue
		}
		switch {
		case other.Position > h.Position:
			later++
		case other.Position < h.Position:
			earlier++
		}
	}
	among := ""
	if read == scanLimit {
		among = fmt.Sprintf(" (among the newest %d)", scanLimit)
	}
	if earlier > 0 {
		notes = append(notes, fmt.Sprintf("its ordering key has %s parked or dead%s", words.Plural(earlier, "earlier message that is", "earlier messages that are"), among))
	}
	if later > 0 {
		notes = append(notes, fmt.Sprintf("its ordering key has %s parked or dead%s", words.Plural(later, "later message that is", "later messages that are"), among))
	}
	if h.Ordered {
		return append(notes, "later messages of its ordering key wait for it"), false, nil
	}
	return append(notes, "later messages of its ordering key may have been applied already. Claims don't store the key, so check what the handler changed before you replay"), true, nil
}
