// Package crash decides which messages may have killed a process.
//
// A handler that kills its process returns no error. So the worker needs a record in the database,
// which it writes before the handler runs and removes afterwards. A record that stays shows a crash.
//
// A first delivery runs without a record. A redelivery proves little, because most follow a deploy.
// So it runs beside other messages, with a record that is called its crash marker. If the marker is
// still there at the next delivery, the message is a suspect. A suspect runs alone, with a recorded
// start, so that no other message can be the cause of the next crash.
//
// The worker asks [SuspicionOf] when a delivery arrives, and again when it has read the records.
// It removes the records through [LeftRecords].
package crash

// A Suspicion says how a message must run.
type Suspicion uint8

const (
	// Trusted messages run beside others.
	Trusted Suspicion = iota
	// Watched messages run beside others, with a crash marker.
	Watched
	// Suspect messages run alone.
	Suspect
	// Waiting messages are suspects that another process may still be running. They call no
	// handler, so they need not be alone when they ask again.
	Waiting
)

// IsSuspect reports whether the message's handler must run alone.
func (s Suspicion) IsSuspect() bool { return s == Suspect || s == Waiting }

// A History has the facts about a message's earlier deliveries.
type History struct {
	Redelivered bool
	Unfinished  bool // the database shows that an attempt began, and not that it ended
	NearLimit   bool // the broker may give the message up before a marker has shown anything
	OneHandler  bool // the message runs alone in any case
}

// SuspicionOf decides how a message must run. Nothing else in the worker raises a suspicion.
func SuspicionOf(h History) Suspicion {
	switch {
	case h.Unfinished:
		return Suspect
	case !h.Redelivered:
		return Trusted
	case h.NearLimit || h.OneHandler:
		return Suspect
	default:
		return Watched
	}
}
