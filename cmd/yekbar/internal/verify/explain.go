package verify

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// The likely causes of a failed run without faults.
const (
	unfit = "A sample doesn't fit the worker or the rows of --setup, or --state doesn't read the rows that change."

	marksOutside = "The worker remembers messages outside its database, such as in Redis, and so skips those of an earlier run. " +
		"Such a mark can't be committed with the change, so it must not decide alone: insert the ID under a unique key, in the transaction of the change. " +
		"To test the worker as it is, give its marks a new prefix in each run, as with --env 'PREFIX={DATABASE_NAME}'."

	dropsSamples = "The worker can't read the samples, and drops them. " +
		`Most frameworks need a content type, "headers": {"content-type": "application/json"}. Celery also needs the headers task and id, and NestJS a payload with pattern and data.`

	otherAddresses = "The worker takes its addresses from somewhere else, or reads another queue. Pass them with --env; yekbar verify --help lists the variables."
)

// nothingChanged returns the failure of a clean run whose messages have changed nothing.
func (c *cleanRun) nothingChanged(t *trial) *Failure {
	f := &Failure{Problem: "All messages are acknowledged, but none has changed the state.", explained: true}
	switch {
	case t.clean != nil:
		f.Seen = []string{"The same messages have changed it in the first run, which had another database."}
		f.Likely = marksOutside
	case c.mostCommits() > 0 || c.sendsID():
		f.Likely = fmt.Sprintf("%s If the worker makes a change more than %v after the acknowledgement, raise --settle.", unfit, t.shortWait())
	default:
		f.Seen = []string{"The worker has sent the database that DATABASE_URL names neither a change nor a message's ID."}
		f.Likely = "It is one of these three:\n" + indent("- "+dropsSamples+"\n- "+marksOutside+"\n- The worker writes to another database. Pass verify's with --env.")
	}
	return f
}

// explain adds to the failure of a run without faults what the worker did instead.
func (t *trial) explain(f *Failure) {
	if f.explained {
		return
	}

	// Observe may start the worker again, so the traffic of the failed run is read first.
	seen := t.traffic.read(nil)
	t.Progress("what the worker does instead")
	observed := t.foreign.Observe(t.ctx, t.restartAt)

	createsUnannounced := seen.created != "" && !t.migrates
	if createsUnannounced && !seen.hasID {
		observed.Facts = append(observed.Facts, fmt.Sprintf("The worker creates the table %q.", seen.created))
		observed.Flags = append(observed.Flags, "--creates tables")
	}
	if !seen.connected {
		observed.Facts = append(observed.Facts, "The worker has not connected to the database that DATABASE_URL names.")
	}
	f.Seen = observed.Facts

	switch {
	case observed.Likely != "" && !seen.hasID:
		f.Likely = observed.Likely
	case len(observed.Flags) > 0:
		f.Likely = "The worker has names or a set-up of its own. These flags would fit: " + strings.Join(observed.Flags, " ")
		if t.broker != nil {
			f.Seen = append(f.Seen, "What the worker has created under other names is still on your broker. verify refuses these names until you delete it.")
		}
	case !seen.connected:
		f.Likely = otherAddresses
	case seen.hasID:
		f.Likely = unfit
	default:
		f.Likely = "The worker reads another queue, or fails before it sends the database the message's ID. Give its names with --stream, --topic and --group, and what it creates with --creates."
	}
}

// restartAt implements brokers.Restart. It runs a new worker against another address of the
// broker, until that worker exits, falls silent, or has used the time of --timeout.
func (t *trial) restartAt(serverURL, host string, latest func() time.Time) error {
	if err := t.endWorker(0); err != nil {
		return err
	}

	// The report shows the output of the failed run, so this worker's output goes elsewhere.
	failedOutput := t.output
	t.output = &tail{}
	t.brokerURL = serverURL
	t.brokerHosts = []string{host}

	err := t.supervise()
	for err == nil {
		done := isClosed(t.worker.ended) || olderThan(latest(), t.Settle) || olderThan(t.worker.began, t.Timeout)
		if done || !wait.For(t.ctx, interval) {
			break
		}
	}

	t.output = failedOutput
	return errors.Join(err, t.endWorker(0))
}
