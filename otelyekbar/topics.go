package otelyekbar

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"unicode"

	"go.opentelemetry.io/otel"

	"github.com/yekbar-go/yekbar"
)

// Senders choose topics, and each label of a metric and each name of a span is kept for long.
// So a topic becomes one only without its IDs, and only while there are few.

const (
	// maxTopic is the length in bytes of the longest topic that becomes a label.
	maxTopic = 255
	// maxAttribute is the length in bytes to which an attribute of a span is cut.
	maxAttribute = 512
	// otherTopic stands for the topics past a limit. The conventions use the word for errors.
	otherTopic = "_OTHER"
)

var (
	// candidate matches an e-mail address, a UUID or a MAC address, or else a word. An
	// address may have dots, so it takes all of a NATS subject.
	candidate = regexp.MustCompile(`[^/:\s]+(?:@|%40)[^/:\s]+|[[:xdigit:]]{2,}(?:[-:][[:xdigit:]]{2,}){4,}|[\pL\pN]+`)
	// notID matches a word without digits, one such as "k8s", a version, or a word that ends with one.
	notID = regexp.MustCompile(`^(?:\pL+|\p{Ll}+\pN\p{Ll}+|v\d\d?(?:(?:alpha|beta)\d)?|V\d\d?|\pL*\p{Ll}V\d)$`)
)

// withoutIDs replaces what looks like an ID by "{id}".
func withoutIDs(topic string) string {
	if !strings.ContainsFunc(topic, func(c rune) bool { return c == '@' || unicode.IsNumber(c) }) {
		return topic
	}
	return candidate.ReplaceAllStringFunc(topic, func(s string) string {
		if notID.MatchString(s) {
			return s
		}
		return "{id}"
	})
}

// printable cuts s, and replaces what is not printable by "?". Exporters refuse text that is
// not UTF-8.
func printable(s string) string {
	return strings.Map(func(c rune) rune {
		if c == unicode.ReplacementChar || !unicode.IsPrint(c) {
			return '?'
		}
		return c
	}, s[:min(len(s), maxAttribute)])
}

// topics has the labels that are in use.
type topics struct {
	template func(string) string // nil: withoutIDs
	limit    int                 // for each consumer

	mu   sync.Mutex
	used map[string]map[string]bool // by consumer, which is "" for the outbox
}

// label returns the label that all messages have, or "".
func (t *topics) label(consumer string, ms ...*yekbar.Message) (common string) {
	for i, m := range ms {
		if i > 0 && m.Topic == ms[i-1].Topic {
			continue
		}
		label := t.shorten(m.Topic)
		if i > 0 && label != common {
			return ""
		}
		common = label
	}
	if common == "" || common == otherTopic {
		return common
	}
	admitted, full := t.admit(consumer, common)
	if full {
		otel.Handle(fmt.Errorf("otelyekbar: consumer %q has more than %d topics; further ones are reported as %s: set Config.Template, or raise Config.MaxTopics", consumer, t.limit, otherTopic))
	}
	if !admitted {
		return otherTopic
	}
	return common
}

func (t *topics) shorten(topic string) string {
	if t.template != nil {
		topic = t.template(topic)
	} else if len(topic) <= maxTopic {
		topic = withoutIDs(topic)
	}
	if len(topic) > maxTopic {
		return otherTopic
	}
	return printable(topic)
}

// admit reports whether the consumer may use a label, and whether it is the first one refused.
func (t *topics) admit(consumer, label string) (admitted, firstRefused bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	used := t.used[consumer]
	switch {
	case used[label]:
		return true, false
	case used == nil:
		used = map[string]bool{}
		t.used[consumer] = used
	case len(used) >= t.limit:
		firstRefused, used[otherTopic] = !used[otherTopic], true
		return false, firstRefused
	}
	used[strings.Clone(label)] = true // it may be a part of a large message
	return true, false
}
