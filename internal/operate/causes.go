package operate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// Causes has the causes of dead messages, the most frequent one first.
type Causes struct {
	Causes []*Cause `json:"causes"`
}

// A Cause counts the dead messages of a consumer that died of the same error.
type Cause struct {
	Messages int    `json:"messages"`
	Consumer string `json:"consumer"`
	HeldAs   string `json:"held_as"`
	Error    string `json:"error"`   // made by pattern
	Cause    string `json:"cause"`   // made by causeID
	Example  string `json:"example"` // the message_id of the newest
	Newest   string `json:"-"`       // the innermost error of the newest
}

// Causes counts the dead messages of a consumer by their last error; "": of all.
func (o *Operator) Causes(ctx context.Context, consumer string) (Causes, error) {
	if err := o.knownOrAll(ctx, consumer); err != nil {
		return Causes{}, err
	}
	all := []*Cause{}
	known := map[Cause]*Cause{}
	for h, err := range o.store.Held(ctx, yekbar.HeldFilter{Consumer: consumer, State: yekbar.StateDead}) {
		if err != nil {
			return Causes{}, err
		}
		inner, _ := SplitError(lastError(h))
		key := Cause{Consumer: h.Consumer, HeldAs: h.Reason, Error: pattern(inner)}
		if known[key] == nil {
			c := key
			c.Cause, c.Example, c.Newest = causeID(lastError(h)), h.MessageID, inner
			known[key], all = &c, append(all, &c)
		}
		known[key].Messages++
	}
	slices.SortStableFunc(all, func(a, b *Cause) int { return cmp.Compare(b.Messages, a.Messages) })
	return Causes{all}, nil
}

// errorsOf returns a message's errors without the prefix that names the
// consumer and the message: the output already says both.
func errorsOf(h *yekbar.HeldMessage) []string {
	all := slices.Clone(h.Errors)
	for i, e := range all {
		e = strings.TrimPrefix(e, fmt.Sprintf("yekbar: consumer %q: message %q: ", h.Consumer, h.MessageID))
		all[i] = strings.TrimPrefix(e, fmt.Sprintf("yekbar/effect: %q: message %q: ", h.Consumer, h.MessageID))
	}
	return all
}

// lastError returns a message's last error, or "".
func lastError(h *yekbar.HeldMessage) string { return last(errorsOf(h)) }

func last(errors []string) string {
	if len(errors) == 0 {
		return ""
	}
	return errors[len(errors)-1]
}

// causeWords is the least number of words that SplitError returns as the innermost
// error. "EOF" alone says little, and so does "B7" in "no such article: B7".
const causeWords = 3

// SplitError splits the text of a wrapped error, "outer: inner", into its innermost
// error and the rest. The database has only the text. The result is for reading; no
// decision depends on it.
func SplitError(text string) (inner, outer string) {
	text = strings.Join(strings.Fields(text), " ")
	at := 0
	for i, depth, quote := 0, 0, false; i < len(text); i++ {
		switch text[i] {
		case '"':
			quote = !quote
		case '(', '[', '{':
			depth++
		case ')', ']', '}':
			depth--
		case ':':
			if rest := text[i+1:]; !quote && depth <= 0 && strings.HasPrefix(rest, " ") && len(strings.Fields(rest)) >= causeWords {
				at = i + 2
			}
		}
	}
	return text[at:], strings.TrimSuffix(text[:at], ": ")
}

// ellipsis stands for the parts of an error that differ between messages.
const ellipsis = "…"

// differing matches the parts of an error that differ between messages: quoted
// text, and words with digits. It matches the error codes of databases first,
// so that pattern can keep them.
var differing = regexp.MustCompile(`SQLSTATE \w+|Error \d+(?: \(\w+\))?|"[^"]*"|'[^' ]*'|\b[0-9a-fA-F]{8}-[0-9a-fA-F-]{27}\b|\b\w*\d\w*\b`)

// pattern replaces the parts of an error that differ between messages by an
// ellipsis.
func pattern(text string) string {
	return differing.ReplaceAllStringFunc(text, func(part string) string {
		if strings.HasPrefix(part, "SQLSTATE ") || strings.HasPrefix(part, "Error ") {
			return part
		}
		return ellipsis
	})
}

// causeID returns the same short text for all errors that Causes counts together.
// Their pattern can't select them: an ellipsis also matches the words of other errors.
func causeID(text string) string {
	inner, _ := SplitError(text)
	sum := sha256.Sum256([]byte(pattern(inner)))
	return hex.EncodeToString(sum[:6])
}

// hasCause reports whether an error has the cause with this ID. Each has the cause "".
func hasCause(text, id string) bool { return id == "" || id == causeID(text) }

// matches reports whether text contains the parts of a pattern in their order. An
// ellipsis, or three dots, separates the parts. Case is ignored.
func matches(text, pattern string) bool {
	text = strings.ToLower(strings.Join(strings.Fields(text), " "))
	pattern = strings.ReplaceAll(strings.ToLower(pattern), "...", ellipsis)
	for part := range strings.SplitSeq(pattern, ellipsis) {
		_, after, found := strings.Cut(text, strings.TrimSpace(part))
		if !found {
			return false
		}
		text = after
	}
	return true
}
