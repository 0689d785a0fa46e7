package recovery

import (
	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// A PauseKind says who has paused a consumer, and so who will end the pause.
type PauseKind string

// The kinds of pauses.
const (
	NotPaused  PauseKind = "none"
	ByPerson   PauseKind = "person"      // yekbar pause for one consumer, or the console
	ByPauseAll PauseKind = "pause --all" // ends with yekbar resume --all
	ByRename   PauseKind = "rename"      // of a former name; ends if the rename is reversed
	ByAlarm    PauseKind = "alarm"       // a worker has found that the database has lost claims
	ByRecovery PauseKind = "recovery"    // ends with yekbar recover --finish or --cancel
)

// PauseOf returns the kind of a consumer's pause.
func PauseOf(c yekbar.ConsumerStatus) PauseKind {
	if !c.Paused {
		return NotPaused
	}

	switch by := c.PausedBy; {
	case by == settings.Alarm():
		return ByAlarm
	case by == settings.Renamed():
		return ByRename
	case Recover.Paused(by):
		return ByRecovery
	case PauseAll.Paused(by):
		return ByPauseAll
	}
	return ByPerson
}

// Replaces reports whether a pause of kind k is written over the present pause of a consumer.
//
// The database stores only one pause for each consumer, and usually the first pause stays. But
// after a restore, an effect must not run until a person has decided about its calls. The pauses
// of yekbar pause --all and of a rename can end without that decision.
//
// A person who pauses one consumer replaces any pause but that of another person, and doesn't ask
// this rule. Nor does a store that renames a consumer.
// Neither does yekbar recover: its first part keeps every pause, and --nothing-restored gives the
// pause of an alarm back to yekbar pause --all.
func (k PauseKind) Replaces(present PauseKind) bool {
	switch present {
	case NotPaused:
		return true
	case ByPauseAll:
		return k.ForRestore()
	case ByRename:
		return k == ByAlarm
	default:
		return false
	}
}

// ForRestore reports whether the pause keeps an effect from repeating its calls after a restore.
func (k PauseKind) ForRestore() bool { return k == ByAlarm || k == ByRecovery }
