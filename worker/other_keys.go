package worker

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/settings"
)

// The settings don't show that the code of Config.ID or Config.Scope was edited, or that the edit
// was undone. The acknowledged messages do: the worker finds their claims, or it doesn't.

// findKeys looks for the claims of the last acknowledged messages.
func (d *deployChecks) findKeys(ctx context.Context) (found settings.Found) {
	if !seesAcknowledged(d.positioner, d.can) || d.takesOver || d.remembered.own.Import != (settings.Import{}) {
		return found
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	watermark, _, _ := d.window.now()
	ctx = broker.WithWatermark(ctx, watermark)

	var err error
	found.Unclaimed, err = d.lastUnclaimed(ctx, watermark)
	if err == nil {
		found.FormerKeys, err = d.findsMissedClaim(ctx)
	}
	if err != nil {
		d.log.Info("whether the last acknowledged messages have claims can't be checked", "error", err)
	}
	return found
}

// lastUnclaimed returns the hash of the last acknowledged message, if none of the last ones has a
// claim although the consumer has applied messages lately. Otherwise it returns "".
func (d *deployChecks) lastUnclaimed(ctx context.Context, watermark time.Time) (hash string, err error) {
	own := &d.remembered.own
	since := own.SameKeysSince()
	if watermark.After(since) {
		since = watermark
	}
	if has, err := settings.HasClaims(ctx, d.can.Settings, d.consumer, since); !has || err != nil {
		return "", err
	}

	isStored := d.claims.storedFunc(ctx)
	for k, err := range d.claims.acknowledged(ctx, d.positioner, own.ClaimedFrom(), olderLook) {
		if err != nil {
			return "", err
		}
		if known, err := isStored(k); known || err != nil {
			return "", err
		}
		if hash == "" {
			hash = contentHash(k.m)
		}
	}
	if hash == "" {
		return "", nil
	}

	if err := d.confirmName(ctx); err != nil { // a rename may have taken the claims just now
		return "", err
	}
	return hash, nil
}

// findsMissedClaim reports whether the worker finds the claim that the start after an edit has missed.
func (d *deployChecks) findsMissedClaim(ctx context.Context) (bool, error) {
	hash, editedAt := d.remembered.own.Edit(d.remembered.at)
	if hash == "" {
		return false, nil
	}

	for k, err := range d.claims.acknowledged(ctx, d.positioner, nil, firstLook) {
		if err != nil {
			return false, err
		}
		if contentHash(k.m) == hash {
			claim, known, err := d.claims.find(ctx, k.id)
			return known && claim.At.Before(editedAt), err // a newer claim is that of a copy
		}
	}
	return false, nil
}
