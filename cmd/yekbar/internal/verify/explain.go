package verify

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

const unfit = "A sample doesn't fit the worker or the rows of --setup, or --state doesn't read the rows that change."

// explain adds to the failure of a run without faults what the worker did instead.
func (t *trial) explain(f *Failure) {
	if f.Likely == unreadable {
		return
	}
	seen := t.traffic.read(nil)
	if seen.hasID || f.Likely == unfit {
		f.Likely = unfit
	} else {
		f.Likely = "The worker reads another queue, or fails before it sends the database the message's ID. Give its names with --stream, --topic and --group, and what it creates with --creates."
	}
	t.Progress("what the worker does instead")
	s := t.foreign.Observe(t.ctx, t.restartAt)
	if seen.created != "" && !t.migrates && !seen.hasID {
		s.Facts, s.Flags = append(s.Facts, fmt.Sprintf("The worker creates the table %q.", seen.created)), append(s.Flags, "--creates tables")
	}
	if !seen.connected {
		s.Facts = append(s.Facts, "The worker has not connected to the database that DATABASE_URL names.")
		f.Likely = "The worker takes its addresses from somewhere else, or reads another queue. Pass them with --env; yekbar verify --help lists the variables."
	}
	f.Seen = s.Facts
	if len(s.Flags) > 0 {
		f.Likely = "The worker has names or a set-up of its own. These flags would fit: " + strings.Join(s.Flags, " ")
		if t.broker != nil {
			f.Seen = append(f.Seen, "What the worker has created under other names is still on your broker. verify refuses these names until you delete it.")
		}
	}
}

// restartAt implements brokers.Restart.
func (t *trial) restartAt(serverURL, host string, latest func() time.Time) error {
	if err := t.endWorker(0); err != nil {
		return err
	}
	first := t.output
	t.output = &tail{}
	t.brokerURL = serverURL
	t.brokerHosts = []string{host}
	err := t.supervise()
	for w := t.worker; err == nil && !isClosed(w.ended) && !olderThan(latest(), t.Settle) && !olderThan(w.began, t.Timeout) && wait.For(t.ctx, interval); {
	}
	t.output = first
	return errors.Join(err, t.endWorker(0))
}
