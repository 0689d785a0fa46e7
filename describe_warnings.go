package yekbar

import (
	"context"
	"sync/atomic"
)

// This file warns of a Config.Type, OrderingKey or Ignore that doesn't fit the messages.

var (
	keyNotFound = Warning{
		Text: "Config.OrderingKey finds no key in messages that the handler applies, so these lose their order",
		Mend: `correct its path. For types that need no order, use a function that returns "" and no error`,
	}
	keyHidden = Warning{
		Text: "a wrapper around the consumer hides Config.OrderingKey from the worker, so messages lose their order",
		Mend: "let the wrapper embed the *yekbar.Consumer, or give it the methods Describe and Config",
	}
	typeMisspelled = Warning{
		Text: "Config.Type finds no type in messages that have its field in other upper and lower case, and these messages are ignored",
		Mend: "correct its path, and check which of the ignored messages you need",
	}
	typeNeverFound = Warning{
		Text: "Config.Type finds no type in any message so far, and all of them were ignored",
		Mend: "correct its path, and check which of the ignored messages you need. If they rightly have no such field, let your function return m.Type for them",
	}
	ignoreGetsOtherType = Warning{
		Text: "Config.Ignore tests for a type that Config.Type reads, but it gets the transport's type, so it ignores the wrong messages",
		Mend: "call the function of Config.Type in Config.Ignore, and check which of the ignored messages you need",
	}
)

// warnOfKey reports an item that was applied without the order that Config.OrderingKey asks for.
func (a *attempt) warnOfKey(ctx context.Context, it *item) {
	switch {
	case it.result.Outcome != Applied || it.ignored:
	case it.keyless != nil:
		a.warn(keyNotFound, it, "type", it.message.Type, "why", it.keyless.Error())
	case it.rekeyed && calledByWorker(ctx):
		a.warn(keyHidden, it)
	}
}

// typelessLimit is the number of ignored messages after which a Config.Type that has never found a
// type counts as wrong. A few prove nothing: pings and heartbeats often lack the field.
const typelessLimit = 50

// A typeWatch counts the first messages of a consumer, until one shows that Config.Type works.
type typeWatch struct {
	works   atomic.Bool
	ignored atomic.Int64
}

// warnOfType reports an item that was ignored because of a mistake about its type.
func (a *attempt) warnOfType(it *item) {
	if a.config.Type == nil || it.result.Outcome != Applied {
		return
	}
	if it.wrongType {
		a.warn(ignoreGetsOtherType, it)
	}

	switch {
	case it.typeFound || (!it.ignored && !it.leftAlone):
		if !a.types.works.Swap(true) {
			a.warnings.Clear(typeNeverFound)
		}
	case isMisspelled(it.typeless, it.message.Payload):
		a.warn(typeMisspelled, it, "type", it.message.Type, "why", it.typeless.Error())
	case it.skip != nil: // Config.Ignore has chosen it
	case !a.types.works.Load() && a.types.ignored.Add(1) >= typelessLimit:
		a.warn(typeNeverFound, it, "type", it.message.Type)
	}
}
