package operate

import (
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

// reasons explain why messages are parked or dead.
var reasons = map[string]string{
	yekbar.ReasonDelayed:     "it failed and waits for its next attempt",
	yekbar.ReasonBehindKey:   "it waits for an earlier message of its ordering key",
	yekbar.ReasonReplayed:    "a person has replayed it",
	yekbar.ReasonPlanned:     "a transaction planned this call to another system",
	yekbar.ReasonNearLimit:   "the broker would soon have given it up",
	yekbar.ReasonAttempts:    "it failed as often as the worker allows",
	yekbar.ReasonPermanent:   "the handler said that a retry doesn't help",
	yekbar.ReasonConflict:    "its ID was already used with another payload",
	yekbar.ReasonIdentity:    "it has no usable ID",
	yekbar.ReasonUndecodable: "the worker could not decode it",
	yekbar.ReasonCrash:       "processes died while they handled only this message",
	yekbar.ReasonBoundary:    "the handler ended or left its transaction",
	yekbar.ReasonBeyond:      "older than the claims that are kept: maybe applied",
	yekbar.ReasonUnknown:     "its call may have been made; see yekbar effects",
}

// doubts say why a dead message may have taken effect already, by its reason.
var doubts = map[string]string{
	yekbar.ReasonConflict: "a message with the same ID and another payload took effect before",
	yekbar.ReasonBeyond:   "it is older than the claims that are kept, and may have taken effect before",
	yekbar.ReasonBoundary: "its handler left its transaction, so that a part of its change may have taken effect",
	yekbar.ReasonUnknown:  "its call to another system may have been made",
}

// Reasons returns the reasons for which messages are parked, or dead, in alphabetical
// order.
func Reasons(state yekbar.State) []string {
	parked := []string{yekbar.ReasonDelayed, yekbar.ReasonBehindKey, yekbar.ReasonReplayed, yekbar.ReasonPlanned, yekbar.ReasonNearLimit}
	return slices.DeleteFunc(sortedKeys(reasons), func(r string) bool { return slices.Contains(parked, r) != (state == yekbar.StateParked) })
}

// ReasonText explains a reason.
func ReasonText(reason string) string { return reasons[reason] }

func checkReason(reason string) error {
	if _, ok := reasons[reason]; reason != "" && !ok {
		return Refused("--held-as is %q; the reasons are %s", reason, words.Quoted(sortedKeys(reasons)))
	}
	return nil
}
