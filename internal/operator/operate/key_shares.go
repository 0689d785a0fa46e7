package operate

import (
	"hash/maphash"
	"iter"
)

// keysPerPage says how many ordering keys a count keeps in memory, in pages of a selection. They
// take about 10 MB.
const keysPerPage = 50

// A keyShare is a part of all ordering keys. A count that must remember something about each key
// reads the messages once for each share, so that its memory doesn't grow with their number.
type keyShare struct{ index, of uint64 }

var keySeed = maphash.MakeSeed()

// keyShares returns enough shares for so many keys.
func (o *Operator) keyShares(keys int64) iter.Seq[keyShare] {
	n := uint64(max(keys-1, 0)/int64(keysPerPage*o.pageSize)) + 1
	return func(yield func(keyShare) bool) {
		for i := range n {
			if !yield(keyShare{i, n}) {
				return
			}
		}
	}
}

// hash returns a number that stands for a key, which may be long. It also reports whether the key
// belongs to the share.
func (s keyShare) hash(key string) (hash uint64, belongs bool) {
	hash = maphash.String(keySeed, key)
	return hash, hash%s.of == s.index
}
