package sim

import (
	"testing"

	"github.com/yekbar-go/yekbar/internal/testrun"
)

func TestSimulation(t *testing.T) {
	n := uint64(200)
	if testrun.Race() {
		n = 20 // the race detector makes a run ten times slower
	}
	Run(t, n, Memory)
}
