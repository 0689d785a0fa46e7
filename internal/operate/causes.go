package operate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

type causesJSON struct {
	Causes []causeJSON `json:"causes"`
}

// A causeJSON counts the dead messages of a consumer that died of the same error.
type causeJSON struct {
	Messages int    `json:"messages"`
	Consumer string `json:"consumer"`
	HeldAs   string `json:"held_as"`
	Error    string `json:"error"`   // made by pattern
	Cause    string `json:"cause"`   // made by causeID
	Example  string `json:"example"` // the message_id of the newest
}

// A cause also has the complete error of the newest message.
type cause struct {
	causeJSON
	newest string
}

// Causes counts dead messages by their last error, the most frequent error first.
func (o *Operator) Causes(ctx context.Context, consumer string) error {
	s, err := o.store()
	if err != nil {
		return err
	}
	if consumer != "" {
		if _, err := o.Known(ctx, consumer); err != nil {
			return err
		}
	}
	var all []*cause
	known := map[causeJSON]*cause{}
	for h, err := range s.Held(ctx, yekbar.HeldFilter{Consumer: consumer, State: yekbar.StateDead}) {
		if err != nil {
			return err
		}
		inner, _ := splitError(lastError(h))
		key := causeJSON{Consumer: h.Consumer, HeldAs: h.Reason, Error: pattern(inner)}
		if known[key] == nil {
			c := &cause{key, inner}
			c.Cause, c.Example = causeID(lastError(h)), h.MessageID
			known[key] = c
			all = append(all, c)
		}
		known[key].Messages++
	}
	slices.SortStableFunc(all, func(a, b *cause) int { return cmp.Compare(b.Messages, a.Messages) })
	switch {
	case o.JSON:
		list := causesJSON{Causes: []causeJSON{}}
		for _, c := range all {
			list.Causes = append(list.Causes, c.causeJSON)
		}
		return o.printJSON(list)
	case len(all) == 0:
		return o.say("no dead messages")
	}
	return o.causesText(all)
}

func (o *Operator) causesText(causes []*cause) error {
	var errs []error
	for i, c := range causes {
		if i > 0 {
			errs = append(errs, o.say(""))
		}
		errs = append(errs,
			o.say("%s of %s held as %s: %s", words.Plural(c.Messages, "message", "messages"), words.ShellQuote(c.Consumer), c.HeldAs, reasons[c.HeldAs]),
			o.say("    %s", o.cut(words.Safe(words.OrNone(c.Error)), 4)))
		if c.newest != c.Error {
			errs = append(errs, o.say("    newest: %s", o.cut(words.Safe(c.newest), 12)))
		}
		command := "dead"
		if c.HeldAs == yekbar.ReasonUnknown {
			command = "effects"
		}
		errs = append(errs, o.say("    show one: %s", o.command(command, "show", c.Consumer, c.Example)))
		if c.Messages > 1 {
			f := ListFilter{Consumer: c.Consumer, HeldAs: c.HeldAs, Cause: c.Cause}
			errs = append(errs, o.say("    list all: %s", o.command(f.words("dead", "list")...)))
		}
	}
	return errors.Join(errs...)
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
func lastError(h *yekbar.HeldMessage) string {
	if len(h.Errors) == 0 {
		return ""
	}
	return errorsOf(h)[len(h.Errors)-1]
}

// causeWords is the least number of words that splitError returns as the innermost
// error. "EOF" alone says little, and so does "B7" in "no such article: B7".
const causeWords = 3

// splitError splits the text of a wrapped error, "outer: inner", into its innermost
// error and the rest. The database has only the text. The result is for reading; no
// decision depends on it.
func splitError(text string) (inner, outer string) {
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

// innermostFirst returns an error on one line, with its innermost part first.
func innermostFirst(text string) string {
	inner, outer := splitError(text)
	if outer != "" {
		inner += "  (" + outer + ")"
	}
	return words.Safe(inner)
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
	inner, _ := splitError(text)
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
