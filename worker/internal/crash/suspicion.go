// Package crash decides which messages may have killed a process.
package crash

// A Suspicion says how a message must run.
type Suspicion uint8

const (
	Trusted Suspicion = iota // beside others
	Watched                  // beside others, with a flag
	Suspect                  // alone
)

// A History has the facts about a message's earlier processes.
type History struct {
	Redelivered bool
	Unfinished  bool // the database shows that it began, and not that it ended
	LastChances bool // the broker may give it up before a run beside others has shown anything
	OneHandler  bool // it runs alone in any case
}

// SuspicionOf decides how a message must run. Nothing else in the worker raises a suspicion.
func SuspicionOf(h History) Suspicion {
	switch {
	case h.Unfinished, h.Redelivered && (h.LastChances || h.OneHandler):
		return Suspect
	case h.Redelivered:
		return Watched
	}
	return Trusted
}
