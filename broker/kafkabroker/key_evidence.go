package kafkabroker

import (
	"math"
	"slices"
	"time"
)

// This file finds out which partitioner has placed the keys of a sample. It has no I/O.
//
// A key is misplaced if a publisher would now send it to another partition. That alone says
// nothing about partitioners, because most keys are misplaced after partitions were added.

const (
	// explainedShare is the share of the misplaced keys that another partitioner must explain.
	explainedShare = 0.9
	// clearEvidence is in bits: chance gives that much once in 2^20 samples, about a million.
	clearEvidence = 20
	// clearCustomKeys is how many keys must show a rule that is none of the known ones.
	clearCustomKeys = 8
	// changeSettles is how long the keys of a replaced partitioner still count.
	changeSettles = 24 * time.Hour
)

// misplaced returns the keys that a partitioner would send to another partition.
func (s keySample) misplaced(by Partitioner) []sampledKey {
	partitionOf := by.partitionFunc()
	return slices.DeleteFunc(slices.Clone(s.keys), func(k sampledKey) bool {
		return partitionOf(k.key, s.partitions) == k.partition
	})
}

// otherPartitioner returns the partitioner that has clearly placed the keys which own would
// send elsewhere, or "".
func (s keySample) otherPartitioner(own Partitioner) Partitioner {
	misplaced := s.misplaced(own)

	var best Partitioner
	most := float64(clearEvidence)
	for _, other := range partitioners {
		if other == own {
			continue
		}
		// Kafka doesn't tell how many partitions a topic had before, so each number is tried.
		for former := s.partitions; former > 0; former-- {
			bits, explained := s.evidence(misplaced, own, other, former)
			if bits > most && !s.growthExplains(explained, own) {
				best = other
				most = bits
			}
		}
	}
	return best
}

// evidence says how much better than chance another partitioner explains the misplaced keys, as
// a likelihood ratio in bits. It assumes that the topic has grown from former partitions, which
// may also be their present number.
func (s keySample) evidence(misplaced []sampledKey, own, other Partitioner, former int) (bits float64, explained []sampledKey) {
	ownPartition := own.partitionFunc()
	otherPartition := other.partitionFunc()

	chance := 1 / float64(s.partitions)
	if former < s.partitions {
		bits -= math.Log2(float64(s.partitions)) // among many guesses, one fits more easily
		if former > 1 {
			chance += 1 / float64(former)
		}
	}

	var unexplained float64
	for _, k := range misplaced {
		switch k.partition {
		case ownPartition(k.key, former):
			// Only the added partitions have moved this key.
		case otherPartition(k.key, former), otherPartition(k.key, s.partitions):
			explained = append(explained, k)
		default:
			unexplained++
		}
		if unexplained > (1-explainedShare)*float64(len(misplaced)) {
			return 0, nil
		}
	}

	hits := float64(len(explained))
	if hits == 0 || hits < explainedShare*(hits+unexplained) {
		return 0, nil
	}

	bits += hits * math.Log2(explainedShare/chance)
	bits += unexplained * math.Log2((1-explainedShare)/(1-chance))
	return bits, explained
}

// growthExplains reports whether own may have placed the keys when the topic had fewer
// partitions. The two rules of sarama share their hash, so one can then look like the other.
func (s keySample) growthExplains(keys []sampledKey, own Partitioner) bool {
	for former := 1; former < s.partitions; former++ {
		unexplained := keySample{former, keys}.misplaced(own)
		if float64(len(unexplained)) <= (1-explainedShare)*float64(len(keys)) {
			return true
		}
	}
	return false
}

// keepsKeysElsewhere reports whether producers keep keys in partitions to which own wouldn't
// send them, by whatever rule. It judges by the last partition, because all of its records
// were sent with the present number of partitions.
func (s keySample) keepsKeysElsewhere(own Partitioner) bool {
	partitionsOfKey := map[string]int{}
	for _, k := range s.keys {
		partitionsOfKey[string(k.key)]++
	}

	kept := 0
	for _, k := range s.misplaced(own) {
		switch {
		case k.partition != s.partitions-1:
		case partitionsOfKey[string(k.key)] > 1:
			return false // its producer may ignore keys, and then there is no order to break
		case k.records > 1:
			kept++
		}
	}
	return kept >= clearCustomKeys
}

// hasSettledOn reports whether the producers have changed to own long ago. A quiet topic still
// has the keys of their former partitioner among its last ones.
func (s keySample) hasSettledOn(own Partitioner, now time.Time) bool {
	var lastMisplaced time.Time
	for _, k := range s.misplaced(own) {
		if k.last.After(lastMisplaced) {
			lastMisplaced = k.last
		}
	}

	// A few later keys can be in the right partition by chance.
	var bits float64
	for _, k := range s.keys {
		if k.last.After(lastMisplaced) {
			bits += math.Log2(float64(s.partitions))
		}
	}
	return bits >= clearEvidence && now.Sub(lastMisplaced) > changeSettles
}
