package storetest

import (
	"fmt"
	"maps"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

func readsClaimsTogether[Tx any](e *env[Tx]) {
	r := e.trail()
	const odd = `a "b", \{ü}?`
	e.applyWithResult(odd, "a handler's result")
	e.applyWithResult("ignored", ignoredNote)
	e.bury("dead")
	want := map[trail.ClaimKey]trail.Claim{
		{Consumer: suite, Key: odd}:       {State: yekbar.StateApplied},
		{Consumer: suite, Key: "ignored"}: {State: yekbar.StateApplied, Ignored: true},
		{Consumer: suite, Key: "dead"}:    {State: yekbar.StateDead},
	}

	// Together, the callers have more keys than one statement takes.
	var callers sync.WaitGroup
	for key, claim := range want {
		keys := []trail.ClaimKey{{Consumer: "another", Key: key.Key}}
		for i := range 100 {
			keys = append(keys, trail.ClaimKey{Consumer: suite, Key: fmt.Sprint("missing-", i)})
		}
		callers.Go(func() {
			got, err := r.ClaimsOnBeat(e.ctx, append(keys, key))
			if err != nil || !maps.Equal(got, map[trail.ClaimKey]trail.Claim{key: claim}) {
				e.Errorf("ClaimsOnBeat returned %+v and %v, want only %+v for %+v", got, err, claim, key)
			}
		})
	}
	callers.Wait()
}
