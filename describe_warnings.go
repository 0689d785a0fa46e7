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
	if it.result.Outcome != Applied || it.ignored {
		return
	}

	switch {
	case it.whyNoKey != nil:
		a.warn(keyNotFound, it, "type", it.message.Type, "why", it.whyNoKey.Error())
	case it.keyChanged && calledByWorker(ctx):
		// A worker calls Describe first. If the key still changes here, it couldn't reach Describe.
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
	if it.ignoreGotWrongType {
		a.warn(ignoreGetsOtherType, it)
	}

	// One message that has a type, or that the handler has a use for, ends the suspicion.
	handled := !it.ignored && !it.leftAlone
	if it.typeFound || handled {
		if !a.types.works.Swap(true) {
			a.warnings.Clear(typeNeverFound)
		}
		return
	}

	if isMisspelled(it.whyNoType, it.message.Payload) {
		a.warn(typeMisspelled, it, "type", it.message.Type, "why", it.whyNoType.Error())
		return
	}

	// A message that Config.Ignore has chosen needs no type, so it isn't counted.
	if it.skip != nil || a.types.works.Load() {
		return
	}
	if a.types.ignored.Add(1) >= typelessLimit {
		a.warn(typeNeverFound, it, "type", it.message.Type)
	}
}
