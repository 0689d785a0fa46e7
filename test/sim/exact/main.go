// Command exact prints a value for go's flag -overlay, with which a seed of the simulation
// repeats exactly. make sim and make test-sim use it.
//
// Go's runtime chooses at random in select, among timers that are due together, and in the
// order of maps. Backoff.Pause uses the global random source. The overlay makes these
// choices depend on the run alone. It fits Go 1.27, and changes nothing in GOROOT.
//
//	exact GOROOT DIRECTORY
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/yekbar-go/yekbar/test/sim/overlay"
)

var edits = []overlay.Edit{
	{File: "runtime/rand.go", Old: "\nfunc rand() uint64 {\n", New: `
func rand() uint64 {
	if b := getg().bubble; b != nil {
		return mixBits(uint64(b.now))
	}
`},
	{File: "runtime/rand.go", Old: "\tglobalRand.state.Init(*seed)\n", New: "\tclear(seed[:])\n\tglobalRand.state.Init(*seed)\n"},
	{File: "runtime/select.go", Old: "cheaprandn(uint32(norder + 1))", New: "bubbleRand() % uint32(norder+1)"},
	// A timer draws when it is set. select adds timers in the order of their addresses.
	{File: "runtime/time.go", Old: "t.rand = cheaprand()", New: ""},
	{File: "runtime/time.go", Old: "\toldPeriod := t.period\n", New: "if r := bubbleRand(); t.state&timerHeaped == 0 {\nt.rand = r\n}\noldPeriod := t.period\n"},
	{File: "runtime/synctest.go", Old: "type synctestBubble struct {\n", New: `//go:nosplit
func mixBits(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func bubbleRand() uint32 {
	b := getg().bubble
	if b == nil {
		return cheaprand()
	}
	b.draws++
	return uint32(mixBits(uint64(b.now) + b.draws<<40))
}

type synctestBubble struct {
	draws uint64
`},
	// Real time reorders no goroutines. None loses its processor for running long or for a
	// system call, and those of the runtime don't push in.
	{File: "runtime/proc.go", Old: "if retake(now) != 0 {", New: "if false {"},
	{File: "runtime/proc.go", Old: "if pp.schedtick%61 == 0 &&", New: "if false &&"},
	{File: "runtime/proc.go", Old: "func runqput(pp *p, gp *g, next bool) {\n", New: "func runqput(pp *p, gp *g, next bool) {\nnext = next && gp.bubble != nil\n"},
	// A seed takes the same course with the race detector. Goroutines are not shuffled, and maps get the
	// same hash keys: only without the detector does the heap draw a number before them.
	{File: "runtime/proc.go", Old: "const randomizeScheduler = raceenabled", New: "const randomizeScheduler = false"},
	{File: "runtime/malloc.go", Old: "uintptr(bootstrapRand()), 64", New: "0, 64"},
	// A context cancels its children in the order of their birth, not of their addresses.
	{File: "context/context.go", Old: "\t\"sync\"\n", New: "\t\"maps\"\n\t\"slices\"\n\t\"sync\"\n"},
	{File: "context/context.go", Old: "children map[canceler]struct{}", New: "births int\nchildren map[canceler]int"},
	{File: "context/context.go", Old: "make(map[canceler]struct{})", New: "make(map[canceler]int)"},
	{File: "context/context.go", Old: "p.children[child] = struct{}{}", New: "p.births++\np.children[child] = p.births"},
	{File: "context/context.go", Old: "for child := range c.children {", New: "for _, child := range slices.SortedFunc(maps.Keys(c.children), func(a, b canceler) int { return c.children[a] - c.children[b] }) {"},
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "exact:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 2 {
		return errors.New("usage: exact GOROOT DIRECTORY")
	}
	dir, err := filepath.Abs(args[1])
	if err == nil {
		err = os.MkdirAll(dir, 0o750)
	}
	if err != nil {
		return err
	}
	path, err := overlay.Write(dir, filepath.Join(args[0], "src"), edits...)
	if err != nil {
		return fmt.Errorf("this release of Go has another runtime: %w", err)
	}
	_, err = fmt.Fprintln(os.Stdout, path)
	return err
}
