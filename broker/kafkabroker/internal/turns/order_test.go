package turns

import (
	"slices"
	"testing"
)

func TestOrderOfAFetch(t *testing.T) {
	t.Parallel()
	m := NewMeter(new(Budget))
	for _, p := range []Partition{{"views", 1}, {"clicks", 0}, {"views", 0}, {"orders", 0}} {
		m.Read(Batch{Partition: p})
	}
	topics, partitions := m.Order(
		map[string]map[int32]int64{"clicks": {0: 5000, 1: 0}, "views": {0: 5000, 1: 5000}, "orders": {0: 1}},
		[]string{"idle", "clicks", "views", "orders"},
		map[string][]int32{"idle": {0}, "clicks": {0, 1}, "views": {0, 1}, "orders": {0}})
	if !slices.Equal(topics, []string{"orders", "views", "clicks", "idle"}) || partitions["views"][0] != 1 {
		t.Errorf("the order is %v, %v", topics, partitions)
	}
}
