package adapter

import (
	"testing"

	"github.com/yekbar-go/yekbar/broker"
)

func TestFitting(t *testing.T) {
	const all = broker.ReceiveBytes
	for want, sizes := range [][]int{nil, {2 * all, 1}, {all / 2, all / 2, 1}, {1, 1, 1, 1}} {
		if got := Fitting(sizes, 3, func(size int) int { return size }); got != want {
			t.Errorf("%d of the sizes %v fit, want %d", got, sizes, want)
		}
	}
}
