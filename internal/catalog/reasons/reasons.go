// Package reasons describes each reason for which a message is parked or dead.
//
// To add a reason, add a Reason constant to the root package, and a row here. Tests then name
// the pages that must explain it.
package reasons

import "slices"

// A Reason is a row of the table.
type Reason struct {
	// Name is the value of a constant of the root package, which imports this one.
	Name string
	// Text explains the reason in commands and their help.
	Text string
	// Parked says that a worker tries the message again. Otherwise it is dead.
	Parked bool
	// MayExpire allows ExpireDead to erase the message. It must not have taken effect.
	MayExpire bool
	// NoPayload says that a replay needs a payload from a person.
	NoPayload bool
	// Doubt says why the message may have taken effect already. It is "" if it has not.
	Doubt string
}

var table = []Reason{
	{Name: "delayed", Parked: true, Text: "it failed and waits for its next attempt"},
	{Name: "behind-key", Parked: true, Text: "it waits for an earlier message of its ordering key"},
	{Name: "replayed", Parked: true, Text: "a person has replayed it"},
	{Name: "planned", Parked: true, Text: "a transaction planned this call to another system"},
	{Name: "timer", Parked: true, Text: "a transaction set this timer, which has not fired yet"},
	{Name: "near-limit", Parked: true, Text: "the broker would soon have given it up"},
	{Name: "made-way", Parked: true, Text: "it held up the acknowledgements of later messages"},
	{Name: "slow-tenant", Parked: true, Text: "it waits because other messages of its tenant hang"},

	{Name: "attempts", MayExpire: true, Text: "it failed as often as the worker allows"},
	{Name: "permanent", MayExpire: true, Text: "the handler said that a retry doesn't help"},
	{Name: "identity", MayExpire: true, Text: "it has no usable ID"},
	{Name: "undecodable", MayExpire: true, NoPayload: true, Text: "the worker could not decode it"},
	{Name: "crash", MayExpire: true, Text: "processes died while they handled only this message"},

	{
		Name: "conflict", Text: "its ID was already used with another payload, type or origin",
		Doubt: "a message with the same ID and another payload took effect before",
	},
	{
		Name: "boundary", Text: "the handler ended or left its transaction",
		Doubt: "its handler left its transaction, so that a part of its change may have taken effect",
	},
	{
		Name: "beyond-window", Text: "older than the claims that are kept: maybe applied",
		Doubt: "it is older than the claims that are kept, and may have taken effect before",
	},
	{
		Name: "unknown", Text: "its call may have been made; see yekbar effects",
		Doubt: "its call to another system may have been made",
	},
}

// MayRepeat reports whether a replay may make the message take effect twice.
func (r Reason) MayRepeat() bool { return r.Doubt != "" }

// Of returns the row of a reason. A later release may have stored a reason that this one doesn't
// know. That reason gets the zero row: the message is dead, and never expires.
func Of(name string) Reason {
	for _, r := range table {
		if r.Name == name {
			return r
		}
	}
	return Reason{}
}

// Names returns the names of all reasons, in alphabetical order.
func Names() []string {
	names := Where(func(Reason) bool { return true })
	slices.Sort(names)
	return names
}

// Where returns the names of the reasons that meet a condition, in the order of the table.
func Where(meets func(Reason) bool) (names []string) {
	for _, r := range table {
		if meets(r) {
			names = append(names, r.Name)
		}
	}
	return names
}
