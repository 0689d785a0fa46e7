package crash

import "testing"

func TestSuspicionOf(t *testing.T) {
	for history, want := range map[History]Suspicion{
		// A first delivery has killed no process.
		{}:                 Trusted,
		{NearLimit: true}:  Trusted,
		{OneHandler: true}: Trusted,

		// A redelivery gets a marker first, unless that comes too late or it runs alone anyway.
		{Redelivered: true}:                   Watched,
		{Redelivered: true, NearLimit: true}:  Suspect,
		{Redelivered: true, OneHandler: true}: Suspect,

		// The database's record counts, whatever the broker says.
		{Unfinished: true}:                    Suspect,
		{Unfinished: true, Redelivered: true}: Suspect,
	} {
		if got := SuspicionOf(history); got != want {
			t.Errorf("SuspicionOf(%+v) = %d, want %d", history, got, want)
		}
	}
}
