package headstart

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestAFloodIsRememberedAmongVeryManyTenants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tenants Tenants
		flood := map[time.Duration]int{}
		for i := range 10 * generationSize {
			flood[tenants.Next("flood")]++
			if got := tenants.Next(strconv.Itoa(i)); got != Long {
				t.Fatalf("a new tenant got %v", got)
			}
		}
		if flood[Long] != longLimit || flood[Short] != shortLimit-longLimit {
			t.Errorf("the flood got these head starts: %v", flood)
		}
		if n := len(tenants.current) + len(tenants.previous); n > 2*generationSize {
			t.Errorf("%d tenants are remembered", n)
		}

		<-time.After(10 * time.Minute)
		if got := tenants.Next("flood"); got != Long {
			t.Errorf("ten minutes after its flood, a tenant got %v", got)
		}
	})
}
