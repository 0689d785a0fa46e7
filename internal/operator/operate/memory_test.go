package operate

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// retainedBy returns how many bytes the result of f keeps alive. No other test may run meanwhile.
func retainedBy(f func() any) int {
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // it empties the pools
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}

	result := f()
	with := heap()
	runtime.KeepAlive(result)
	return with - heap()
}

func TestAPlanKeepsFewOfManyMessages(t *testing.T) {
	const n = 12_000
	s, ctx := newShop(t), t.Context()
	for i := range n {
		s.fail(fmt.Sprint("m-", i), yekbar.StateDead, "no such article")
	}

	for _, limit := range []int{3, 0} {
		c := Choice{Consumer: "c", All: true, Limit: limit}
		for name, plan := range map[string]func() (*Plan[Changes], error){
			"replay":  func() (*Plan[Changes], error) { return s.PlanReplay(ctx, c, ReplayOptions{}) },
			"discard": func() (*Plan[Changes], error) { return s.PlanDiscard(ctx, c) },
		} {
			bytes := retainedBy(func() any {
				p, err := plan()
				must.Succeed(t, err)
				return p
			})
			if bytes > 10*n {
				t.Errorf("the plan of a %s with the limit %d keeps %d bytes for %d messages", name, limit, bytes, n)
			}
		}
	}
}

func TestLongErrorsAreNotAllKept(t *testing.T) {
	const (
		n    = 3200
		most = 20 << 20
	)
	s, ctx := newShop(t), t.Context()
	letters := strings.NewReplacer("0", "g", "1", "h", "2", "j", "3", "k", "4", "l", "5", "m", "6", "n", "7", "p", "8", "q", "9", "r")
	for i := range n {
		s.fail(fmt.Sprint("m-", i), yekbar.StateDead, letters.Replace(fmt.Sprint("warehouse ", i))+strings.Repeat(" and so on", 700))
	}

	causes, err := s.Causes(ctx, "c")
	must.Succeed(t, err)
	bytes, messages := 0, causes.Others
	for _, c := range causes.Causes {
		bytes += len(c.Error) + len(c.Newest)
		messages += c.Messages
	}
	if bytes > most || messages != n+1 {
		t.Errorf("the causes have %d bytes of text, and count %d of %d messages", bytes, messages, n+1)
	}

	failures, err := s.Failures(ctx, yekbar.StateDead, "c", 0)
	must.Succeed(t, err)
	bytes = 0
	for _, g := range failures.Groups {
		for _, m := range g.Messages {
			bytes += len(m.Error)
		}
	}
	if bytes > most || len(failures.Cut) != 1 {
		t.Errorf("the failures have %d bytes of text, and say that %q have more", bytes, failures.Cut)
	}
}
