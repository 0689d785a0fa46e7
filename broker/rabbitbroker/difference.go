package rabbitbroker

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// declare creates a queue or an exchange, or finds an existing one that can be
// used, and returns its arguments. The server refuses a declaration with other
// arguments than the existing ones, but names only one difference at a time. So
// declare adopts one difference after the other, as long as accept agrees.
func (conn *connection) declare(kind string, asked amqp.Table, declare func(*amqp.Channel, amqp.Table) error, accept func(difference) bool) (amqp.Table, error) {
	args := amqp.Table{}
	maps.Copy(args, asked)

	// Each round adopts one difference, and no queue has 50 arguments.
	for range 50 {
		err := conn.onChannel(func(ch *amqp.Channel) error { return declare(ch, args) })
		d, ok := parseDifference(err, args)
		switch {
		case err == nil:
			return args, nil
		case !ok && replyCode(err) == amqp.PreconditionFailed:
			return nil, fmt.Errorf("%w; if the %s exists with other settings, change the configuration, or use another %s", err, kind, kind)
		case !ok:
			return nil, err
		case !accept(d) || !d.declarable:
			return nil, fmt.Errorf("the %s exists with %s %s, which differs from the configuration: change %s, or use another %s: %w", kind, d.argument, d.text, optionFor(d.argument), kind, err)
		}

		delete(args, d.argument)
		if d.value != nil {
			args[d.argument] = d.value
		}
	}
	return nil, fmt.Errorf("the server refuses the %s, although all differences that it named were adopted", kind)
}

// optionFor names the option that sets an argument.
func optionFor(argument string) string {
	switch argument {
	case amqp.QueueTypeArg:
		return "type (SourceConfig.Type)"
	case amqp.SingleActiveConsumerArg:
		return "single_active (SourceConfig.SingleActive)"
	case argDeliveryLimit:
		return "delivery_limit (SourceConfig.DeliveryLimit)"
	case amqp.ConsumerTimeoutArg:
		return "ack_timeout (SourceConfig.AckTimeout)"
	case argDeadLetterExchange, argDeadLetterStrategy, amqp.QueueOverflowArg:
		return "dead_letter_exchange (SourceConfig.DeadLetterExchange)"
	case argDeadLetterKey:
		return "dead_letter_key (SourceConfig.DeadLetterKey)"
	case "durable", "auto_delete", "internal":
		return "ensure (SourceConfig.Ensure) to false"
	case "type":
		return "exchange_type (SourceConfig.ExchangeType)"
	}
	return "arguments (SourceConfig.Arguments)"
}

// A difference is an argument for which an existing queue or exchange has another
// value.
type difference struct {
	argument   string
	text       string // its value as the server writes it
	value      any    // nil: the queue doesn't have the argument
	declarable bool   // value is known, so that it can be declared
}

// parseDifference reads a difference from the server's refusal of a declaration.
// AMQP 0-9-1 tells the arguments of a queue nowhere else:
//
//	PRECONDITION_FAILED - inequivalent arg 'x-max-length' for queue 'orders' in vhost '/': received none but current is the value '5' of type 'signedint'
//	PRECONDITION_FAILED - inequivalent arg 'x-max-length' for queue 'orders' in vhost '/': received '6' but current is '5'
//
// It returns false for any other text.
func parseDifference(err error, sent amqp.Table) (difference, bool) {
	var refusal *amqp.Error
	if !errors.As(err, &refusal) || refusal.Code != amqp.PreconditionFailed {
		return difference{}, false
	}

	_, rest, nameBegins := strings.Cut(refusal.Reason, "inequivalent arg '")
	name, rest, nameEnds := strings.Cut(rest, "'")
	if !nameBegins || !nameEnds {
		return difference{}, false
	}
	d := difference{argument: name, text: "of another value"}

	// The server shortens its text to 255 bytes, so a long name hides the value. Try what earlier
	// releases declared: -1 for no limit, then no argument.
	const beforeValue = " but current is "
	at := strings.LastIndex(rest, beforeValue)
	if at < 0 || strings.HasSuffix(rest, "...") {
		d.declarable = sent[name] != nil
		if name == argDeliveryLimit && sent[name] == int64(unreachableLimit) {
			d.value = int64(-1)
		}
		return d, true
	}

	d.text = rest[at+len(beforeValue):]
	d.value, d.declarable = parseCurrentValue(d.text, sent[name])
	return d, true
}

// parseCurrentValue reads the end of a refusal, such as none, '5', or the value '5' of type
// 'signedint'. sent is the value that the server has refused, or nil.
func parseCurrentValue(text string, sent any) (value any, declarable bool) {
	if text == "none" {
		return nil, true
	}

	written, kind, hasType := strings.Cut(strings.TrimPrefix(text, "the value "), "' of type '")
	written = strings.TrimPrefix(written, "'")

	// If the text names no type, the type of the refused value stands in for it.
	if !hasType {
		written = strings.TrimSuffix(written, "'")
		switch sent.(type) {
		case string:
			kind = "longstr"
		case bool:
			kind = "bool"
		case nil:
			// This is a property such as durable, and not an argument.
			return nil, false
		}
	}

	switch strings.TrimSuffix(kind, "'") {
	case "longstr":
		return written, true
	case "bool":
		return written == "true", true
	default:
		n, err := strconv.ParseInt(written, 10, 64)
		if err != nil {
			return nil, false
		}
		return n, true
	}
}
