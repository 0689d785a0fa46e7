package sim

import (
	"runtime/debug"
	"slices"
	"testing"
)

func TestSimulation(t *testing.T) {
	n := uint64(200)
	if build, ok := debug.ReadBuildInfo(); ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		n = 20 // the race detector makes a run ten times slower
	}
	Run(t, n, Memory)
}
