package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// EraseOptions say which messages are erased.
type EraseOptions struct {
	erasure.Query
	Consumer string // "": all consumers, the outbox and the queues
	Force    bool   // discard messages that are not yet applied or sent
}

// Erased is the result of erasing. It never has the ordering key, which may name a person.
type Erased struct {
	Change
	DryRun   bool            `json:"dry_run"`
	Messages []ErasedMessage `json:"messages"`
	// Unlisted counts the messages of a large ordering key that Messages has no room for. A dry run
	// counts their rows, and a message may have several.
	Unlisted int `json:"unlisted,omitempty"`
	// Left may have content of the message too, but may also belong to other messages.
	Left []ErasedMessage `json:"left,omitempty"`
	// KeyLinks says that links had the hash of the key.
	KeyLinks bool `json:"key_links,omitempty"`
	// Keyless counts the rows that a search by key can't judge; see erasure.Eraser.
	Keyless map[string]int `json:"not_searched,omitempty"`
}

// An ErasedMessage is one message in one place.
type ErasedMessage struct {
	Place     erasure.Place `json:"place"`
	Consumer  string        `json:"consumer"`
	MessageID string        `json:"message_id"`
	Discarded bool          `json:"discarded"` // it was not yet applied or sent
}

func erasedMessage(t erasure.Trace, discarded bool) ErasedMessage {
	return ErasedMessage{t.Place, t.Consumer, cmp.Or(t.MessageID, strings.TrimPrefix(t.Source+" "+t.ID, " ")), discarded}
}

func (m ErasedMessage) String() string {
	place := string(m.Place)
	if m.Consumer != "" {
		place += " " + words.ShellQuote(m.Consumer)
	}
	return words.ShellQuote(m.MessageID) + " (" + place + ")"
}

// shortKey is the length up to which a reason may contain an ordering key by chance.
const shortKey = 4

// PlanErase removes the content of a message, or of an ordering key's messages, from all
// tables. The claims stay. It reads whole tables.
func (o *Operator) PlanErase(ctx context.Context, x EraseOptions) (*Plan[Erased], error) {
	if (x.ID == "") == (x.Key == "") {
		return nil, Refused("name either one message ID, or an ordering key with --key")
	}
	search, err := o.searchTraces(ctx, x)
	if err != nil {
		return nil, err
	}

	traces := search.inOrder()
	pending := slices.DeleteFunc(slices.Clone(traces), func(t erasure.Trace) bool { return t.Pending == "" })
	if len(pending) > 0 && !x.Force {
		return nil, Refused("%s not yet applied or sent: %s. Nothing was erased. Wait or repair the cause, or add --force to discard and erase",
			words.Plural(len(pending)+search.morePending, "message is", "messages are"), listPending(pending))
	}

	result := Erased{
		Change:   Change{Action: audit.Erase, Consumer: x.Consumer, MessageID: x.ID},
		Messages: []ErasedMessage{},
	}
	if err := search.reportLeft(ctx, &result); err != nil {
		return nil, err
	}

	if result.KeyLinks, err = search.hasKeyLinks(ctx); err != nil {
		return nil, err
	}

	preview := func(ctx context.Context, r *Erased) error {
		r.DryRun = true
		r.Unlisted = search.more
		for _, t := range traces {
			r.Messages = append(r.Messages, erasedMessage(t, t.Pending != ""))
		}
		return x.countKeyless(ctx, search.eraser, r)
	}
	apply := func(ctx context.Context, r *Erased, by yekbar.Actor) error {
		if len(x.Key) > shortKey && strings.Contains(by.Reason, x.Key) {
			return Refused("--reason contains the ordering key, and the audit log would keep it: name a ticket instead. Nothing was erased")
		}
		if err := search.eraseAll(ctx, r, by); err != nil {
			return err
		}
		if err := search.eraseKeyLinks(ctx, r, by); err != nil {
			return err
		}
		return x.countKeyless(ctx, search.eraser, r)
	}
	plan := NewPlan(result, preview, apply)

	unclear := slices.DeleteFunc(slices.Clone(pending), func(t erasure.Trace) bool { return !yekbar.MayRepeat(t.HeldAs) })
	if len(unclear) > 0 {
		plan.Warnings = []string{"these may have taken effect, and can't be examined afterwards: " + listPending(unclear)}
	}
	if len(traces) > 0 {
		plan.Question = fmt.Sprintf("erase %s for good, %d of them not yet applied or sent",
			words.Plural(len(traces)+search.more, "message", "messages"), len(pending)+search.morePending)
	}
	if len(traces) == 0 && result.KeyLinks {
		plan.Question = "erase the links of this key for good, so that no search finds its messages"
	}
	return plan, nil
}

// inOrder returns the chosen traces in the order in which they are erased.
//
// A trace is one place that has the message. The last trace is erased first, for two reasons.
// Erasing the first message of a key lets the next message run. And after an error, the trace
// that the person has named must still lead to its copies.
func (s *eraseSearch) inOrder() []erasure.Trace {
	traces := slices.Clone(s.chosen)
	slices.Reverse(traces)
	return traces
}

func listPending(traces []erasure.Trace) string {
	var list []string
	for i, t := range traces {
		if i == 5 {
			list = append(list, "…")
			break
		}
		list = append(list, fmt.Sprintf("%v is %s", erasedMessage(t, false), t.Pending))
	}
	return strings.Join(list, ", ")
}

// eraseAll erases the chosen traces, and then the other parts of a large ordering key.
func (s *eraseSearch) eraseAll(ctx context.Context, r *Erased, by yekbar.Actor) error {
	for {
		if err := s.erase(ctx, r, by); err != nil {
			return err
		}
		if s.more == 0 {
			return s.checkGone(ctx)
		}

		// If messages arrive faster than they are erased, checkGone reports that.
		before := len(s.chosen) + s.more
		next, err := s.o.searchTraces(ctx, s.EraseOptions)
		if err != nil {
			return err
		}
		if len(next.chosen)+next.more >= before {
			return s.checkGone(ctx)
		}
		s = next
	}
}

func (s *eraseSearch) erase(ctx context.Context, r *Erased, by yekbar.Actor) error {
	traces := s.inOrder()
	total := len(r.Messages) + r.Unlisted + len(traces) + s.more
	isFirstPart := len(r.Messages) == 0

	for _, t := range traces {
		discarded, err := s.eraser.Erase(ctx, t, s.Force, by)
		if errors.Is(err, erasure.ErrPending) {
			// Somebody has restored the message meanwhile. checkGone reports that.
			continue
		}
		if err != nil {
			return fmt.Errorf("%d of %d messages are erased; run the command again for the others: %w", len(r.Messages)+r.Unlisted, total, err)
		}

		m := erasedMessage(t, discarded)
		if isFirstPart {
			r.Messages = append(r.Messages, m)
		} else {
			r.Unlisted++
		}

		// The warnings must not grow with the messages either.
		if len(r.Warnings) >= tracePages*s.o.pageSize {
			continue
		}
		if t.Pending != "" && !discarded {
			r.Warn("%v was applied, sent or discarded just before it was erased", m)
		} else if discarded && t.Pending == "waiting" {
			r.Warn("%v can still go out, if a process has just read it", m)
		}
	}
	return nil
}

func (x EraseOptions) countKeyless(ctx context.Context, e erasure.Eraser, r *Erased) (err error) {
	if x.Key != "" {
		r.Keyless, err = e.Keyless(ctx)
	}
	return err
}

// erasedSince reports whether the audit log says that a message was erased since a time.
func (o *Operator) erasedSince(ctx context.Context, consumer, messageID string, since time.Time) (bool, error) {
	names, err := o.auditNames(ctx, consumer)
	for _, name := range names {
		for e, err := range o.store.Audit(ctx, yekbar.AuditFilter{Consumer: name, MessageID: messageID, NoDetail: true}) {
			if err != nil {
				return false, err
			}
			erasesMessage := e.MessageID == messageID && e.Action == audit.Erase
			if erasesMessage && !e.At.Before(since) {
				return true, nil
			}
		}
	}
	return false, err
}
