package sim

import (
	"flag"
	"fmt"
	"log/slog"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
)

var (
	firstSeed   = flag.Uint64("seed", 1, "the first seed")
	seeds       = flag.Uint64("seeds", 0, "how many seeds to run (default: as many as the test says)")
	maxFailures = flag.Int("failures", 5, "end after so many failed seeds")
	onlyRules   = flag.String("rules", "", "count only violations of these rules towards -failures, such as twice|order")
	with        = flag.String("with", "", "switch these features on in every seed, and few others, such as timers,restore")
	without     = flag.String("without", "", "switch these features off, such as stuck,conflict")
	show        = flag.String("show", "", "print the events and log lines that match this expression")
	countIn     = flag.String("count-in", "", "count the occasions together with other processes, which name the same `file`")
	exact       = flag.Bool("exact", false, "the runtime is that of ./test/sim/exact: repeat each seed exactly")
)

// storyLines is the length of the longest story.
const storyLines = 120

// Run runs n seeds, or those that the flags name. open returns an empty database.
func Run(t *testing.T, n uint64, open func(links bool) *Database) {
	if *seeds > 0 {
		n = *seeds
	}
	shown, err := regexp.Compile(*show)
	if err != nil {
		t.Fatalf("-show: %v", err)
	}
	counted, err := regexp.Compile("^(" + *onlyRules + ")")
	if err != nil {
		t.Fatalf("-rules: %v", err)
	}
	for name := range strings.SplitSeq(*with+","+*without, ",") {
		if _, ok := features[name]; !ok && name != "" {
			t.Fatalf("there is no feature %q; see test/sim/config.go", name)
		}
	}
	// One processor is the fastest, because goroutines hand over to each other all the time.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	if *exact {
		debug.SetGCPercent(-1) // a collection would reorder goroutines
	}
	// A push.Publisher logs a hanging Send to the default logger. Such lines would look like failures.
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.DiscardHandler))

	count := occasionCount{Seeds: n, Reached: map[string]int{}}
	defer count.check(t)
	for seed, failures := *firstSeed, 0; seed < *firstSeed+n && failures < *maxFailures; seed++ {
		if *exact {
			runtime.GC()
			cryptotest.SetGlobalRandom(t, seed) // IDs and tokens come from crypto/rand
		}
		w := newWorld(seed)
		w.runInVirtualTime(t, open)
		for occasion := range w.reached {
			count.Reached[occasion]++
		}
		if w.violation != "" {
			if counted.MatchString(w.violation) {
				failures++
			}
			t.Errorf("seed %d: %s\n%s\n%s\n%s", seed, w.violation, w.describe(), w.story(), howToRepeat(seed))
		}
		if *show != "" {
			t.Logf("seed %d: %s\n%s", seed, w.describe(), strings.Join(matching(w.events, shown), "\n"))
		}
	}
}

func howToRepeat(seed uint64) string {
	if *exact {
		return fmt.Sprintf("To repeat it with all events, add SEED=%d SHOW=. to this call of make sim.", seed)
	}
	return "This run can't be repeated exactly. make sim looks for one that can."
}

func (w *world) runInVirtualTime(t *testing.T, open func(links bool) *Database) {
	defer func() { // synctest panics if goroutines are left
		if v := recover(); v != nil {
			w.violate("leak", "%v", v)
		}
	}()
	synctest.Test(t, func(t *testing.T) { w.run(t, open(w.on["links"])) })
}

var itemName = regexp.MustCompile(`\b[mrecht]\d+\b`)

// story returns the events, up to the violation, of the processes and of the items that
// the violation names.
func (w *world) story() string {
	names := append(itemName.FindAllString(w.violation, -1), "VIOLATION")
	lines := matching(w.events[:w.violatedAt], regexp.MustCompile(`\*\*\*|\b(`+strings.Join(names, "|")+`)\b`))
	return strings.Join(lines[max(0, len(lines)-storyLines):], "\n")
}

func matching(events []string, pattern *regexp.Regexp) (lines []string) {
	for _, e := range events {
		if pattern.MatchString(e) {
			lines = append(lines, e)
		}
	}
	return lines
}
