package operate

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// mostCauses is how many causes are kept in memory. Errors with random words can have as
// many causes as messages.
const mostCauses = 20_000

// Causes has the causes of dead messages, the most frequent one first.
type Causes struct {
	Causes []*Cause `json:"causes"`
	// Others counts the messages that are in no cause, because there were more than
	// mostCauses. Some of them may belong to a listed cause, whose count is then too low.
	Others int `json:"other_messages,omitempty"`
}

// A Cause counts the dead messages of a consumer that died of the same error.
type Cause struct {
	Messages int    `json:"messages"`
	Consumer string `json:"consumer"`
	HeldAs   string `json:"held_as"`
	Error    string `json:"error"`   // made by Pattern
	Cause    string `json:"cause"`   // made by causeID
	Example  string `json:"example"` // the message_id of the newest
	Newest   string `json:"-"`       // the innermost error of the newest

	position int64 // of the newest
}

// Causes counts the dead messages of a consumer by their last error; "": of all.
func (o *Operator) Causes(ctx context.Context, consumer string) (Causes, error) {
	consumers, err := o.consumersNamed(ctx, consumer)
	if err != nil {
		return Causes{}, err
	}
	all, known := Causes{Causes: []*Cause{}}, map[[3]string]*Cause{}
	count := func(h *yekbar.Head) {
		inner, _ := SplitError(lastError(&h.HeldMessage))
		key := [3]string{h.Consumer, h.Reason, Pattern(inner)}
		c := known[key]
		if c == nil {
			if len(known) == mostCauses {
				for _, rare := range all.keep(mostCauses / 2) {
					delete(known, [3]string{rare.Consumer, rare.HeldAs, rare.Error})
				}
			}
			c = &Cause{Consumer: h.Consumer, HeldAs: h.Reason, Error: key[2], Cause: patternID(key[2]), Example: h.MessageID, Newest: inner, position: h.Position}
			known[key], all.Causes = c, append(all.Causes, c)
		}
		c.Messages++
	}
	for _, c := range consumers { // the index of dead messages begins with the consumer
		f := yekbar.HeadFilter{HeldFilter: yekbar.HeldFilter{Consumer: c.Name, State: yekbar.StateDead}, OnlyCause: true}
		if err := o.eachFailure(ctx, f, count); err != nil {
			return Causes{}, err
		}
	}
	all.keep(len(all.Causes))
	return all, nil
}

// keep sorts the causes, and moves all but the first n to Others. It returns those.
func (all *Causes) keep(n int) (rare []*Cause) {
	slices.SortFunc(all.Causes, func(a, b *Cause) int {
		return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(b.position, a.position))
	})
	all.Causes, rare = all.Causes[:n], all.Causes[n:]
	for _, c := range rare {
		all.Others += c.Messages
	}
	return rare
}

// errorsOf returns a message's errors without the prefix that names the
// consumer and the message: the output already says both.
func errorsOf(h *yekbar.HeldMessage) []string {
	all := slices.Clone(h.Errors)
	for i, e := range all {
		all[i] = withoutNames(h, e)
	}
	return all
}

func withoutNames(h *yekbar.HeldMessage, text string) string {
	for _, begin := range []string{"yekbar: consumer ", "yekbar/effect: "} {
		if rest, ok := cutQuoted(text, begin, h.Consumer); ok {
			if rest, ok = cutQuoted(rest, ": message ", h.MessageID); ok && strings.HasPrefix(rest, ": ") {
				text = rest[len(": "):]
			}
		}
	}
	return text
}

// cutQuoted cuts a prefix from text, and then a name as %q prints it.
func cutQuoted(text, prefix, name string) (rest string, ok bool) {
	if rest, ok = strings.CutPrefix(text, prefix); !ok {
		return "", false
	}
	if n := len(name) + 1; len(rest) > n && rest[0] == '"' && rest[1:n] == name && rest[n] == '"' { // most names need no escapes
		return rest[n+1:], true
	}
	return strings.CutPrefix(rest, strconv.Quote(name))
}

// lastError returns a message's last error as errorsOf does, or "".
func lastError(h *yekbar.HeldMessage) string { return withoutNames(h, last(h.Errors)) }

func last(errors []string) string {
	if len(errors) == 0 {
		return ""
	}
	return errors[len(errors)-1]
}

// hasCause reports whether an error has the cause with this ID. Each has the cause "".
func hasCause(text, id string) bool { return id == "" || id == causeID(text) }

// Matches reports whether text contains the parts of a pattern in their order. An
// ellipsis, or three dots, separates the parts. Case is ignored.
func Matches(text, pattern string) bool {
	if pattern == "" {
		return true
	}
	text = strings.ToLower(oneLine(text))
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
