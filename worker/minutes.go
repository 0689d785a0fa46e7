package worker

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
)

// This file tells the package minutes how the worker is doing.

// figures is the chore that writes the worker's minutes. It also keeps track of the lag.
type figures struct {
	writer      *minutes.Writer // nil: no figures are written
	arrival     lastArrival
	deliveryAge atomic.Int64 // for Stats.Lag
}

// problemTexts stand for the errors of Health in the database, by topic. The errors
// themselves can quote a payload or a broker's address, and every viewer sees these.
var problemTexts = map[string]string{
	"broker":      "the broker is unavailable",
	"connection":  "handlers keep losing their database connections",
	"database":    "the database is unavailable",
	"destination": "the destination can't be reached",
	"environment": "the database doesn't fit the handler",
	"function":    "a function of the configuration hangs",
	"handler":     "the handler fails for every message",
	"hold":        "a message can't be parked or set aside",
	"keys":        "the ordering keys of parked messages can't be read",
	"loss":        "a loss of messages can't be stored in the audit log",
	"parked":      "parked messages can't be read",
	"pool":        "the database pool has too few connections",
	"positions":   "how far the consumer has acknowledged can't be stored",
	"prune":       "old claims can't be deleted",
	"rename":      "rows of a former name can't be moved",
	"retention":   "deleting old claims doesn't keep up",
	"size":        "a message is too large for the database",
	"start":       "a check of the start gets no answer",
	"stuck":       "handlers are stuck",
}

func (w *Worker) reading() minutes.Reading {
	c, problems := &w.counters, w.problems()
	r := minutes.Reading{Applied: c.applied.Load(), Duplicates: c.duplicates.Load() + c.outdated.Load(), Failed: c.failed.Load(), Died: c.setAside.Load()}
	r.Unfinished = w.leftRunning.Load()
	if r.Unfinished {
		problems["stuck"] = errStuck
	}
	for _, topic := range slices.Sorted(maps.Keys(problems)) {
		r.Problems = append(r.Problems, minutes.Problem(cmp.Or(problemTexts[topic], topic), problems[topic]))
	}
	switch {
	case w.paused.now():
		r.State = minutes.Paused
	case problems["handler"] != nil || problems["environment"] != nil:
		r.State = minutes.SelfPaused
	}
	r.Warnings, r.Setup = w.Warnings(), w.setup()
	r.Setup.SlowTenants = minutes.NameTenants(w.tenants.Slow())
	heldUp := w.paused.now() || w.gate.shut() != nil || problems["broker"] != nil
	r.Lag, r.HasLag = w.chores.figures.lag(w.allJobs(), w.effects.rate.interval, heldUp)
	r.Setup.MostlyIdle = w.jobs.mostlyIdle() && !heldUp && !r.HasLag
	return r
}

// Warnings returns the warnings of the worker and its consumer whose causes last. Each was
// logged once, and shows in yekbar doctor and the console. Only that of a function which hangs
// affects Health.
func (w *Worker) Warnings() []yekbar.Warning {
	all := slices.Concat(w.warnings.All(), w.hangs.Warnings(), w.chores.risks.warnings.All(), w.chores.order.warnings.All(),
		w.deploy.rivalWarnings(), w.chores.figures.writer.Warnings(), w.consumerWarnings())
	if w.holdUp.Lasts() {
		all = append(all, w.heldUpByTimeouts())
	}
	return all
}

func (w *Worker) consumerWarnings() []yekbar.Warning {
	if c, ok := yekbar.Find[interface{ Warnings() []yekbar.Warning }](w.p); ok {
		return c.Warnings()
	}
	return nil
}

// lastArrival is the last message that came with its age.
type lastArrival struct {
	at  atomic.Int64 // in Unix nanoseconds; 0: there was none
	age atomic.Int64
}

// noteArrival notes the topic and the age of a new job.
func (f *figures) noteArrival(j *job) {
	if j.m != nil {
		f.writer.Saw(j.m.Topic)
	}
	if j.since.IsZero() {
		return
	}
	now := time.Now()
	age := int64(max(0, now.Sub(j.since)))
	f.arrival.age.Store(age)
	f.arrival.at.Store(now.UnixNano())
	if j.d != nil {
		f.deliveryAge.Store(age)
	}
}

// plannedAt returns when an effect was planned, by this machine's clock. It is zero for
// other parked messages: they have waited on purpose.
func (w *Worker) plannedAt(h *yekbar.HeldMessage) time.Time {
	if _, now, known := w.window.now(); known && h.Reason == yekbar.ReasonPlanned {
		return time.Now().Add(h.At.Sub(now))
	}
	return time.Time{}
}

// lag returns the age of the oldest message that waits for this worker. Unlike Stats.Lag,
// it is 0 for an idle worker, and grows while a paused one has messages. turn is the
// interval of the rate limit.
//
// A worker that is held up fetches little or nothing. If it has no message, it doesn't know
// what waits in the broker.
func (f *figures) lag(jobs []*job, turn time.Duration, heldUp bool) (lag time.Duration, known bool) {
	at := f.arrival.at.Load()
	if at == 0 {
		return 0, false
	}
	// A busy worker can be empty between two calls of Receive, and one that probes is
	// empty most of the time. So the last message counts for a while. With a low rate limit,
	// the next one may come a turn later.
	recent := time.Second + min(turn, time.Minute)
	if heldUp {
		recent = max(recent, minutes.Every)
	}
	if time.Since(time.Unix(0, at)) <= recent {
		lag, known = time.Duration(f.arrival.age.Load()), true
	}
	for _, j := range jobs {
		if !j.since.IsZero() {
			lag, known = max(lag, time.Since(j.since)), true
		}
	}
	return lag, known || !heldUp
}
