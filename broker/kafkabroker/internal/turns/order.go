package turns

import (
	"cmp"
	"math"
	"slices"
)

// Order sorts the topics and partitions of a fetch in place, given their lag in records. The
// broker fills a fetch from the front, and the client library's own order moves by only one
// partition for each fetch.
//
// First come the partitions of which the last fetch has left a few records behind. Then come
// those that have not been read for the longest time.
func (m *Meter) Order(lag map[string]map[int32]int64, topics []string, partitions map[string][]int32) ([]string, map[string][]int32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	rank := func(topic string, n int32) int64 {
		if records := lag[topic][n]; records > 0 && records <= lightTraffic {
			return math.MinInt64 + m.lastRead[Partition{topic, n}]
		}
		return m.lastRead[Partition{topic, n}]
	}

	// A topic has the rank of its first partition with a lag. A topic without one comes last.
	topicRank := map[string]int64{}
	for topic, numbers := range partitions {
		slices.SortStableFunc(numbers, func(a, b int32) int { return cmp.Compare(rank(topic, a), rank(topic, b)) })
		topicRank[topic] = math.MaxInt64
		if i := slices.IndexFunc(numbers, func(n int32) bool { return lag[topic][n] > 0 }); i >= 0 {
			topicRank[topic] = rank(topic, numbers[i])
		}
	}
	slices.SortStableFunc(topics, func(a, b string) int { return cmp.Compare(topicRank[a], topicRank[b]) })
	return topics, partitions
}
