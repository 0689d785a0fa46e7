package turns

import (
	"math/rand/v2"
	"testing"
)

// shareWait returns the longest wait of single orders beside 100 backlogs, and how many of
// 2,000 fetches were looks. The broker fills a fetch from some partition on.
func shareWait(seed uint64, looks bool) (longest, looked int) {
	const orders = 100
	assigned := map[int]string{}
	for p := range orders + 1 {
		assigned[p] = "t"
	}

	var l Lookout[int]
	random, waited := rand.New(rand.NewPCG(seed, 0)), 0
	for range 2000 {
		listed, room := assigned, 32
		quiet := l.Look(assigned)
		look := looks && quiet != nil
		if look {
			listed, room = quiet, LookRecords
			looked++
		}

		records, first := map[int]int{}, random.IntN(len(assigned))
		for i := 0; i < len(assigned) && room > 0; i++ {
			switch p := (first + i) % len(assigned); {
			case listed[p] == "":
			case p == orders:
				records[p] = 1
				waited = 0
			default:
				records[p] = room
				waited += room
			}
			room -= records[(first+i)%len(assigned)]
		}
		longest = max(longest, waited)
		l.Fetched(records, look)
	}
	return longest, looked
}

func TestLooksFindQuietPartitions(t *testing.T) {
	t.Parallel()
	for seed := range uint64(5) {
		if longest, looked := shareWait(seed, true); longest > 400 || looked > 700 {
			t.Errorf("seed %d: an order waited for %d records, and %d fetches were looks", seed, longest, looked)
		}
		if longest, _ := shareWait(seed, false); longest <= 400 {
			t.Errorf("seed %d: without looks, an order waited for only %d records", seed, longest)
		}
	}
}
