package worker

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/wait"
)

// heldKeys are the ordering keys with a message that is parked, or dead under
// HoldKey. Later messages of such a key are parked behind it. The database has
// the complete set; this is a copy.
type heldKeys struct {
	reading chan struct{} // full during a read; serializes reads, so that an older result never replaces a newer one

	mu      sync.Mutex
	version uint64            // grows with each added key
	added   map[string]uint64 // the version at which each key was last added
}

func newHeldKeys() *heldKeys {
	return &heldKeys{reading: make(chan struct{}, 1), added: map[string]uint64{}}
}

func (k *heldKeys) add(key string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.version++
	k.added[key] = k.version
}

func (k *heldKeys) has(key string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, has := k.added[key]
	return has
}

func (k *heldKeys) now() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.version
}

// replace takes over the keys that the database returned. It keeps keys that
// were added after version before, which was read before the database was
// asked.
func (k *heldKeys) replace(stored []string, before uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := make(map[string]uint64, len(stored))
	for _, key := range stored {
		all[key] = before
	}
	for key, version := range k.added {
		if version > before {
			all[key] = version
		}
	}
	k.added = all
}

// readKeys reads the held keys from the database.
func (w *Worker) readKeys(ctx context.Context) error {
	if w.order != ByKey {
		return nil
	}
	w.keys.reading <- struct{}{}
	defer func() { <-w.keys.reading }()
	before := w.keys.now()
	keys, err := w.holding.HeldKeys(ctx, w.p.Name())
	if err == nil {
		w.keys.replace(keys, before)
	}
	return err
}

// readMovedKeys reads the held keys again if new deliveries may have ordering
// keys that belonged to another process until now. That process may just have
// parked their first messages. Only a broker.Reassigned source tells when keys
// have moved; with other sources the keys are read each time. While the database
// is unavailable, it waits. It returns false if ctx ended.
func (w *Worker) readMovedKeys(ctx context.Context, jobs []*job) bool {
	if w.order != ByKey || !slices.ContainsFunc(jobs, func(j *job) bool { return j.key != "" }) {
		return true
	}
	n := w.assignments
	switch {
	case w.reassigned != nil:
		n = w.reassigned.Assignments()
	case !w.config.SingleProcess:
		n++
	}
	for failures := 1; n != w.assignments; failures++ {
		reading, cancel := context.WithTimeout(ctx, recordTimeout)
		err := w.readKeys(reading)
		cancel()
		switch {
		case err == nil:
			w.assignments = n
			w.health.clear("keys")
		case ctx.Err() != nil:
			return false
		case w.health.set("keys", err):
			w.log.Error("the ordering keys with parked messages can't be read; new messages wait until they can", "error", err)
		}
		if err != nil && !wait.For(ctx, probeBackoff.Pause(failures)) {
			return false
		}
	}
	return true
}

// noteHeldKey learns from a duplicate that its ordering key is held. The process
// that had the key before may have parked the message after this worker last
// read the held keys.
func (w *Worker) noteHeldKey(j *job, s yekbar.State) {
	if w.order == ByKey && j.parked == nil && j.key != "" && (s == yekbar.StateParked || s == yekbar.StateDead && w.config.DeadKeys == HoldKey) {
		w.keys.add(j.key)
	}
}

// keyIsHeld reports whether an earlier message of a delivery's ordering key is held.
func (w *Worker) keyIsHeld(j *job) bool {
	return w.order == ByKey && j.key != "" && w.keys.has(j.key)
}

// parkBehindKey parks a message whose ordering key is held.
func (w *Worker) parkBehindKey(ctx context.Context, j *job) (v verdict, decided bool) {
	if !w.keyIsHeld(j) || j.id() == "" {
		return verdict{}, false
	}
	switch known, err := w.hasClaim(ctx, j.id()); {
	case err != nil:
		return w.notRecorded(j, "read the claim of a message whose ordering key is held", err), true
	case known:
		return verdict{}, false // a duplicate: the consumer finds that out
	}
	v = w.park(ctx, j, yekbar.ReasonBehindKey, 0)
	if v.outage == nil && w.selfPaused() && (w.gate.shut() != nil || !w.broken.hurry()) {
		v.database = dbSelfPaused // keeps the pace slow; otherwise the key's whole backlog would be parked
	}
	return v, true
}

// hasClaim reports whether the consumer has a claim of a message.
func (w *Worker) hasClaim(ctx context.Context, id string) (bool, error) {
	_, known, err := w.findClaim(ctx, id)
	return known, err
}

// findClaim reads the consumer's claim of a message.
func (w *Worker) findClaim(ctx context.Context, id string) (c yekbar.Claimed, known bool, err error) {
	if w.operator == nil {
		return c, false, nil
	}
	ctx, cancel := recordContext(ctx)
	defer cancel()
	c, err = w.operator.Claim(ctx, w.p.Name(), id)
	if errors.Is(err, yekbar.ErrNoClaim) {
		return c, false, nil
	}
	return c, err == nil, err
}
