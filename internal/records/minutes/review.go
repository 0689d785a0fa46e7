package minutes

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/warning"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Some mistakes are in no single process, but between two. So a Writer also reads the rows of
// its peers: the other running owners with the same name. It asks the store for risks, too.

const (
	// The pause between two reviews doubles from Every up to longestPause. So the process that
	// brings a mistake notices it soon, and a large fleet reads little.
	longestPause = 5 * time.Minute
	// beatSlack is how early a review may come. Each writer wakes a little after the beat, and
	// without it some would leave their review to the next beat.
	beatSlack = time.Second
	// rollout is how long peers may differ in Setup.Shared.
	rollout = 15 * time.Minute
)

// A Setup is what an owner tells its peers, as JSON in storage.WorkerMinute.Setup. Workers of
// other releases read it, so the names and the meaning of the values must stay.
type Setup struct {
	// Shared are the settings that must be equal, by name.
	Shared map[string]string `json:"shared,omitempty"`
	// Name is that of a relay.
	Name string `json:"name,omitempty"`
	// SlowTenants is for operators. Peers don't compare it.
	SlowTenants Tenants `json:"slow_tenants,omitzero"`
	// MostlyIdle says that the worker has had no message for most of the last seconds.
	// It is set only if the lag is unknown, and tells yekbar recover that no backlog waits.
	MostlyIdle bool `json:"mostly_idle,omitempty"`
	// HandledUntil says that the worker seems to have handled all messages that were meant for it until
	// then, by the database's clock. It is for timers, and set only if the broker doesn't show its backlog.
	HandledUntil time.Time `json:"handled_until,omitzero"`
	// ScalesToZero is worker.Config.ScalesToZero.
	ScalesToZero bool `json:"scales_to_zero,omitempty"`
	// Process is the ID of the owner's process. A reader on that host can see whether it still runs.
	Process int `json:"process,omitempty"`
}

// SetupOf returns the Setup of a row.
func SetupOf(row storage.WorkerMinute) (s Setup) {
	_ = json.Unmarshal([]byte(row.Setup), &s) // rows from before schema version 9 have none
	return s
}

// A Peer is what Config.Compare knows of an owner.
type Peer struct {
	Setup
	Stopped bool // it has ended since the last review
}

func (s Setup) text() string {
	b, _ := json.Marshal(s) // none of its fields can fail
	return string(b)
}

// reviews are the state of Writer.review.
type reviews struct {
	compare func(own, other Peer) []yekbar.Warning // may be nil

	at    time.Time
	pause time.Duration
	seen  map[string]time.Time // SeenAt by worker, at the last review; nil before the first

	ofPeers, ofStore warning.Set
}

// Warnings returns the findings of the last review.
func (w *Writer) Warnings() []yekbar.Warning {
	if w == nil {
		return nil
	}
	return append(w.reviews.ofPeers.All(), w.reviews.ofStore.All()...)
}

// review renews the warnings, if that is due. A failed read leaves them as they are.
func (w *Writer) review(ctx context.Context) {
	r := &w.reviews
	if time.Now().Before(r.at) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if risks, err := w.store.Risks(ctx); err == nil {
		r.ofStore.Keep(w.log, risks)
	}
	if rows, err := w.store.LastMinutes(ctx, Narrow, w.totals.there.Add(-2*Every).Truncate(Narrow)); err == nil {
		var found []yekbar.Warning
		for _, row := range r.peers(w.totals.own, rows) {
			found = append(found, w.conflicts(row)...)
		}
		r.ofPeers.Keep(w.log, found)
	}
	r.pause = min(max(2*r.pause, Every), longestPause)
	if len(w.Warnings()) > 0 {
		r.pause = time.Minute // so that a repair shows soon
	}
	r.at = w.totals.last.to.Add(r.pause - beatSlack)
}

// peers returns the rows that peers have written since the last review. A recent row alone
// proves nothing: its writer may have been killed, or the database's clock set back.
func (r *reviews) peers(own storage.WorkerMinute, rows []storage.WorkerMinute) (alive []storage.WorkerMinute) {
	before := r.seen
	r.seen = map[string]time.Time{}
	for _, row := range rows {
		if row.Consumer != own.Consumer || row.Worker == own.Worker {
			continue
		}
		r.seen[row.Worker] = row.SeenAt
		if before != nil && row.SeenAt.After(before[row.Worker]) && row.SeenAt.After(own.StartedAt) {
			alive = append(alive, row)
		}
	}
	return alive
}

// conflicts compares the owner with one peer.
func (w *Writer) conflicts(row storage.WorkerMinute) (found []yekbar.Warning) {
	if row.Kind != w.totals.own.Kind {
		return w.compareRetentions(row)
	}
	own := Peer{Setup: w.totals.last.Setup}
	other := Peer{Stopped: row.State == Stopped}
	_ = json.Unmarshal([]byte(row.Setup), &other.Setup) // without it, there is less to compare
	if w.reviews.compare != nil {
		found = w.reviews.compare(own, other)
	}
	if min(row.SeenAt.Sub(row.StartedAt), row.SeenAt.Sub(w.totals.own.StartedAt)) < rollout {
		return found
	}
	for _, name := range slices.Sorted(maps.Keys(own.Shared)) {
		if a, b := own.Shared[name], other.Shared[name]; b != "" && a != b {
			found = append(found, yekbar.Warning{
				Text: fmt.Sprintf("%s is %s in one process and %s in another, but works only if all agree", name, min(a, b), max(a, b)),
				Mend: "give all of them the same " + name,
			})
		}
	}
	return found
}

// compareRetentions compares an HTTP handler with a worker that has its name. Both delete the claims
// under that name. The handler keeps to the longer retention, but the worker only knows its own.
func (w *Writer) compareRetentions(row storage.WorkerMinute) []yekbar.Warning {
	handler, worker := w.totals.last.Setup, SetupOf(row)
	switch {
	case row.Kind == HTTP:
		handler, worker = worker, handler
	case w.totals.own.Kind != HTTP:
		return nil
	}

	keys, keysErr := time.ParseDuration(handler.Shared["Retention"])
	claims, claimsErr := time.ParseDuration(worker.Shared["Retention"])
	bothKnown := keysErr == nil && claimsErr == nil
	workerKeepsLonger := claims == yekbar.KeepForever || (keys != yekbar.KeepForever && claims >= keys)
	if !bothKnown || workerKeepsLonger {
		return nil
	}
	return []yekbar.Warning{{
		Text: "an HTTP handler has the name of a consumer or an effect with a shorter Retention, which deletes its keys too early, so a repeat can take effect twice",
		Mend: "raise the Retention of the consumer or the effect to that of the HTTP handler",
	}}
}
