package sim

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// An occasion is something that a check needs, and that only some seeds reach. Without a count,
// a change could end it unnoticed.

// occasions has for each one the number of seeds among which it must occur. On average,
// 15 or more of them reach it.
var occasions = map[string]uint64{
	"a handler that writes back has a conflict":       200,
	"a client repeats a lost request":                 200,
	"a foreign tenant is refused":                     200,
	"a process starts on a dump":                      200,
	"a process stood still":                           200,
	"a process stops in a partition":                  200,
	"a relay stands aside":                            200,
	"a row dies of hang-ups":                          200,
	"a last attempt fails":                            200,
	"a self-pause defers the last attempt":            5000,
	"a former owner keeps its messages":               200,
	"a stand-in is ended":                             1000,
	"a function hangs":                                200,
	"an ignored claim is replaced":                    200,
	"a webhook is kept after a 503":                   200,
	"a flood outlasts a stall":                        1000,
	"a loss is stored":                                200,
	"traffic during the finish":                       200,
	"a hot key is parked":                             5000,
	"a process stops in a late call":                  1000,
	"a pushed batch fails in part":                    1000,
	"alarm: after a skipped offset":                   200,
	"a rewind behind the takeover is tried":           200,
	"a suspect has a copy in another process":         5000,
	"a timer waits":                                   200,
	"a timer is replaced after a worker has taken it": 200,
	"a timer fires again after a restore":             2000,
	"a tenant is slow":                                200,
	"a worker stands aside":                           1000,
	"the lease of an effect is renewed":               200,
	"a consumer is renamed":                           200,
	"a recovery is finished":                          200,
	"a rename is reversed":                            200,
	"a rollback ends a warning":                       1000,
	"a silent worker loses its name":                  5000,
	"a waiting effect moves":                          200,
	"alarm: a call is refused":                        1000,
	"alarm: a person tries to resume":                 200,
	"alarm: at a start":                               1000,
	"alarm: by a survivor":                            200,
	"an effect is renamed":                            200,
	"everything is paused":                            200,
	"killed: pause --all":                             200,
	"killed: recover":                                 200,
	"killed: recover --finish":                        200,
	"killed: resume --all":                            200,
	"marked: a lost call whose key is forgotten":      1000,
	"marked: a lost call whose key is remembered":     5000,
	"marked: a lost call with another ID":             5000,
	"marked: a lost call, for a person":               1000,
	"refused: a second consumer":                      200,
	"refused: a start before the recovery":            1000,
	"refused: another service":                        200,
	"refused: a survivor":                             200,
	"refused: a switched scope":                       200,
	"refused: an edited ID":                           1000,
	"refused: an old binary":                          200,
	"warned: Entity":                                  1000,
	"warned: Rate":                                    200,
	"warned: Retention":                               1000,
	"refused: a forgotten rename":                     1000,
	"refused: an ID from another header":              1000,
	"TakesOver has lapsed":                            1000,
}

// occurred needs the lock.
func (w *world) occurred(occasion string) { w.reached[occasion] = true }

// An occasionCount says how many of some seeds have reached each occasion.
type occasionCount struct {
	Seeds   uint64
	Reached map[string]int
}

// check logs the count, and fails if the seeds have missed an occasion.
func (c occasionCount) check(t *testing.T) {
	if *countIn != "" {
		c = c.joinIn(*countIn)
	}

	var table strings.Builder
	for _, occasion := range slices.Sorted(maps.Keys(c.Reached)) {
		fmt.Fprintf(&table, "\n%6d  %s", c.Reached[occasion], occasion)
	}
	t.Logf("of %d seeds:%s", c.Seeds, &table)
	if t.Failed() || *with != "" || *without != "" {
		return
	}
	for occasion, among := range occasions {
		if c.Seeds >= among && c.Reached[occasion] == 0 {
			t.Errorf("none of %d seeds has reached %q", c.Seeds, occasion)
		}
	}
}

// joinIn adds the count to a file, and returns the sum of all counts there. make sim gives each core a
// share of the seeds, and one share is too small for the rarest occasions.
func (c occasionCount) joinIn(name string) occasionCount {
	file := must.Get(os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600))
	must.Get(0, errors.Join(json.NewEncoder(file).Encode(c), file.Close()))

	sum := occasionCount{Reached: map[string]int{}}
	for line := range bytes.Lines(must.Get(os.ReadFile(name))) {
		var share occasionCount
		must.Get(0, json.Unmarshal(line, &share))
		sum.Seeds += share.Seeds
		for occasion, n := range share.Reached {
			sum.Reached[occasion] += n
		}
	}
	return sum
}
