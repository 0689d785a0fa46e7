package kafkabroker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

var sampledAt = time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)

// placed returns n keys from order-first on, as a partitioner has sent them to a topic.
func placed(by Partitioner, partitions, first, n int) []sampledKey {
	partitionOf := by.partitionFunc()
	return placedBy(first, n, func(_ int, key []byte) int { return partitionOf(key, partitions) })
}

func placedBy(first, n int, rule func(number int, key []byte) int) (keys []sampledKey) {
	for i := first; i < first+n; i++ {
		key := fmt.Appendf(nil, "order-%d", i)
		keys = append(keys, sampledKey{key: key, partition: rule(i, key), records: 2, last: sampledAt})
	}
	return keys
}

func TestAnotherPartitionerIsNamed(t *testing.T) {
	t.Parallel()
	for _, own := range partitioners {
		for _, other := range partitioners {
			for _, partitions := range []int{2, 3, 6, 12, 100} {
				sample := keySample{partitions, placed(other, partitions, 0, 100)}
				got := sample.placement("orders", own, sampledAt)
				if got.Misplaced == 0 {
					continue // sarama's two rules are also the same for two partitions
				}
				if got.Other == "" || len(sample.misplaced(got.Other)) > 0 || !strings.Contains(got.Warning.Mend, "partitioner="+string(got.Other)) {
					t.Errorf("%s in %d partitions of %s: %+v", own, partitions, other, got)
				}
			}
		}
	}
}

func TestPlacement(t *testing.T) {
	t.Parallel()
	old := placed(Sarama, 6, 0, 100)
	for i := range old {
		old[i].last = sampledAt.Add(-2 * changeSettles)
	}
	byNumber := func(shift int) []sampledKey {
		return placedBy(0, 100, func(number int, _ []byte) int { return (number + shift) % 6 })
	}

	for name, test := range map[string]struct {
		keys []sampledKey
		want string // in the warning; "": none
	}{
		"empty":                           {nil, ""},
		"few keys":                        {placed(Sarama, 6, 0, 4), ""},
		"another, before added ones":      {placed(Sarama, 4, 0, 100), "by the partitioner sarama,"},
		"another, around added ones":      {slices.Concat(placed(Librdkafka, 3, 0, 100), placed(Librdkafka, 6, 0, 100)), "by the partitioner librdkafka"},
		"another beside ours":             {slices.Concat(placed(Sarama, 6, 0, 30), placed(Java, 6, 30, 500)), "two partitioners"},
		"another, long ago":               {old, "by the partitioner sarama,"},
		"another, long ago, and now ours": {slices.Concat(old, placed(Java, 6, 100, 20)), ""},
		"a rule of the user's":            {byNumber(0), "another rule"},
		"round robin":                     {slices.Concat(byNumber(0), byNumber(1)), ""},
	} {
		got := keySample{6, test.keys}.placement("orders", Java, sampledAt).Warning.Text
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: the warning is %q, want %q", name, got, test.want)
		}
	}
}

func TestAddedPartitionsAreNoOtherPartitioner(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		own := partitioners[random.IntN(len(partitioners))]
		var sample keySample
		for step := range 2 + random.IntN(3) {
			sample.partitions += 1 + random.IntN(6)
			keys := random.IntN(1 << random.IntN(9))
			sample.keys = append(sample.keys, placed(own, sample.partitions, step*1e6+random.IntN(1e5), keys)...)
		}

		if got := sample.placement("orders", own, sampledAt); got.Warning.Text != "" {
			t.Errorf("%d partitions: %+v", sample.partitions, got)
		}
	}
}
