package yekbar

import (
	"errors"
	"fmt"
)

// A Field reads a text from a message, for Config.Type, Config.OrderingKey, Config.Tenant, or with
// [Field.ID] for Config.ID. It returns "" if the message needs none. After an error the message is
// dead, except with Config.Tenant.
//
// It is called several times for a message, also outside of Config.Timeout. So it must be
// quick, depend on the message alone, and not change it.
type Field func(*Message) (string, error)

// ID is a Config.ID that uses the field as the ID, without a source:
//
//	yekbar.Config{ID: yekbar.FromJSON("event.id").ID}
//
// This doesn't fill Message.ID, which stays the transport's and may be empty. So don't build the
// ID of an effect or an outbox message from m.ID. Leave that ID empty, and Yekbar derives it:
//
//	charges.PlanJSON(ctx, tx, "", charge)
//
// For your own tables, [CauseFrom] has the message's identity.
func (f Field) ID(m *Message) (source, id string, err error) {
	id, err = f(m)
	return "", id, err
}

// FromHeader reads a header, whose name may be in any case. Two different values are an error. A
// missing header is treated like a missing value in [FromJSON].
func FromHeader(name string) Field {
	return func(m *Message) (string, error) {
		const anyCase = true
		value, ok := m.Header.only(name, anyCase)
		if !ok {
			return "", fmt.Errorf("the header %q has several values", name)
		}
		if value == "" {
			return "", absentError(fmt.Sprintf("the header %q is missing", name))
		}
		return value, nil
	}
}

// An absentError reports a readable message that lacks a field.
type absentError string

func (e absentError) Error() string { return string(e) }

func isAbsent(err error) bool { return err != nil && errors.As(err, new(absentError)) }
