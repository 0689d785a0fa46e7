package wait

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestGroupWaitsForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		g.Wait()
		for range 2 {
			began := time.Now()
			g.Go(func() {
				For(t.Context(), time.Second)
				g.Go(func() { For(t.Context(), time.Second) })
			})
			go g.Wait()
			g.Wait()
			if time.Since(began) != 2*time.Second {
				t.Errorf("Wait returned after %v, want 2s", time.Since(began))
			}
		}
	})
}
