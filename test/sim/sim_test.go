package sim

import (
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

func TestSimulation(t *testing.T) {
	n := uint64(200)
	switch {
	case testrun.Quick():
		n = 20
	case testrun.Race() && testing.Short():
		n = 50
	case testrun.Race():
		n = 1000 // some races show once in hundreds of seeds
	}
	Run(t, n, Memory)
}
