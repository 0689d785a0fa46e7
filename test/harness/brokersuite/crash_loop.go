package brokersuite

import (
	"regexp"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const (
	// crashing is the last line of a process that kills itself.
	crashing = "crashing"
	// crashTimeout is the Timeout and the StartTimeout in a crash loop. The defaults would
	// only add waiting.
	crashTimeout = 3 * time.Second
)

// crashLoop lets 25 processes kill themselves with SIGKILL, at a message whose ID matches
// the expression. Each starts as soon as the last one has ended, and has the default
// prefetch. Then a good release runs. brokertest has the short form of this.
func crashLoop(s *scenario, crash string) {
	servers.Long(s.t)
	s.prepare(false)
	ids := s.publishNumbered("m", 100)
	for range 25 {
		p := s.start(workerConfig{Crash: crash})
		p.waitFor(crashing)
		<-p.Ended()
	}
	good := s.start(workerConfig{Crash: "^$"})
	var dead []string
	s.eventually(func() error {
		dead = nil
		for h, err := range s.db.Store.Held(s.t.Context(), yekbar.HeldFilter{State: yekbar.StateDead}) {
			s.check(err)
			dead = append(dead, h.MessageID)
		}
		return s.appliedOnce(slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return slices.Contains(dead, id) })...)
	})
	s.waitSettled()
	good.terminate()
	for _, id := range dead {
		if !regexp.MustCompile(crash).MatchString(id) {
			s.fail("message %q is dead, although it has killed no process", id)
		}
	}
}
