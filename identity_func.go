package yekbar

import (
	"cmp"
	"slices"
)

// An IDFunc finds the source and the ID of a message. If it returns an empty id or
// an error, the message has no usable ID and becomes a dead letter. Mark a temporary
// error with [RetryAfter]: the message is then tried again.
type IDFunc func(*Message) (source, id string, err error)

// IDFromTransport uses the ID that the broker adapter found: the CloudEvents
// attributes, or the header that producers of this transport use for it. It is the
// default.
func IDFromTransport(m *Message) (source, id string, err error) {
	return m.Source, m.ID, nil
}

// IDFromHeader uses a header as the ID, without a source. If the header occurs twice with
// different values, the message has no usable ID.
//
// The name is compared exactly. Only if the consumer finds no ID at all does it accept the name in
// another case, as webhooks have it. [FromHeader] always does, so prefer it in a new [FirstID].
func IDFromHeader(name string) IDFunc {
	return func(m *Message) (source, id string, err error) {
		id, ok := m.Header.only(name, m.Header.allowsAnyCase())
		if !ok {
			return "", "", &IdentityError{Topic: m.Topic, Problem: "header " + name + " has several values"}
		}
		return "", id, nil
	}
}

// IDFromCloudEvents uses the source and the ID of CloudEvents, and requires both.
func IDFromCloudEvents(m *Message) (source, id string, err error) {
	if m.Source == "" {
		return "", "", &IdentityError{Topic: m.Topic, Problem: "no CloudEvents source"}
	}
	return m.Source, m.ID, nil
}

// FirstID calls several functions in order and uses the first ID that is not
// empty. If a producer starts to send its ID in another place, messages that are
// sent again then count as new.
func FirstID(fs ...IDFunc) IDFunc {
	return func(m *Message) (source, id string, err error) {
		// If no function finds an ID, the error names the first field that was missing.
		var absent error
		for _, f := range fs {
			source, id, err = f(m)
			switch {
			case isAbsent(err):
				absent = cmp.Or(absent, err)
			case err != nil || id != "":
				return source, id, err
			}
		}
		return "", "", absent
	}
}

// find calls f, and once more with anyCaseMark if it finds no ID. Ignoring case at once would
// change the claim key of a message whose ID comes from a fallback.
func (f IDFunc) find(m *Message) (source, id string, err error) {
	source, id, err = f(m)
	notFound := id == "" && (err == nil || isAbsent(err))
	if !notFound || len(m.Header) == 0 {
		return source, id, err
	}

	marked := *m
	marked.Header = m.Header.withAnyCase()
	return f(&marked)
}

// anyCaseMark tells IDFromHeader to ignore case. A user's function may wrap IDFromHeader and pass
// on only the message, so the mark must travel in the message. But the user must not see it. So it
// stands behind the end of the header, in the spare capacity of the slice.
const anyCaseMark = "\x00any case"

func (h Header) withAnyCase() Header {
	return slices.Concat(h, Header{{Name: anyCaseMark}})[:len(h)]
}

func (h Header) allowsAnyCase() bool {
	spare := h[len(h):cap(h)]
	return len(spare) > 0 && spare[0].Name == anyCaseMark
}
