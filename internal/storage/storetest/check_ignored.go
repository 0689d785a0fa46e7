package storetest

import (
	"bytes"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func ignoredChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "Claim.Replaces replaces the claim of an ignored message once", run: replaceIgnored[Tx]},
		{name: "Hold with Unclaimed replaces the claim of an ignored message", run: holdOverIgnored[Tx], single: true},
	}
}

const ignoredNote = messageids.Ignored + " in this check"

func replaceIgnored[Tx any](e *env[Tx]) {
	e.applyWithResult("m-1", ignoredNote)
	replace := func(note string, fn body[Tx]) ([]yekbar.Claimed, error) {
		wanted := claim("m-1")
		wanted.Fingerprint = fingerprintOf("another payload")
		wanted.Replaces = []byte(note)
		return e.settle([]yekbar.Claim{wanted}, fn)
	}

	if got, err := replace(ignoredNote, e.failing("replaced")); err == nil {
		e.Fatalf("with Replaces, the handler was not called: %s", answer(got, err))
	}
	if got, err := replace("another note", e.adds("replaced")); err != nil || string(got[0].Result) != ignoredNote {
		e.Fatalf("after a rollback, and with another Replaces, the answer is %s; want the ignored message's claim", answer(got, err))
	}

	var copies sync.WaitGroup
	for range 4 {
		copies.Go(func() {
			if _, err := replace(ignoredNote, e.adds("replaced")); err != nil {
				e.Errorf("one of four copies failed: %v", err)
			}
		})
	}
	copies.Wait()
	e.wantCounter("replaced", 1)

	got, err := replace(ignoredNote, e.adds("replaced"))
	if err != nil || got[0].Result != nil || !bytes.Equal(got[0].Fingerprint, fingerprintOf("another payload")) {
		e.Errorf("a later copy finds %+v and %v, want the new fingerprint and no result", got, err)
	}
}

func holdOverIgnored[Tx any](e *env[Tx]) {
	park := func(id string) func() error {
		return e.holdIf(storage.Unclaimed, held(id, yekbar.StateParked, yekbar.ReasonDelayed))
	}
	e.applyWithResult("ignored", ignoredNote)
	e.applyWithResult("applied", "a handler's result")

	e.done("Hold with Unclaimed over the claim of an ignored message", park("ignored"))
	e.wantState("ignored", yekbar.StateParked)
	e.refused("a second Hold with Unclaimed", yekbar.ErrChanged, park("ignored"))
	e.refused("Hold with Unclaimed over a claim with another result", yekbar.ErrChanged, park("applied"))
}
