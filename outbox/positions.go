package outbox

// positions is a set of positions, as a sparse bitmap. Consecutive positions take little more
// than one bit each.
type positions map[int64]*positionBlock

const blockSize = 4096

// A positionBlock has the positions from a multiple of blockSize on.
type positionBlock struct {
	bits [blockSize / 64]uint64
	n    int // how many are set
}

func (s positions) has(p int64) bool {
	b := s[p/blockSize]
	return b != nil && b.bits[p%blockSize/64]&(1<<(p%64)) != 0
}

func (s positions) add(p int64) {
	if s.has(p) {
		return
	}
	b := s[p/blockSize]
	if b == nil {
		b = &positionBlock{}
		s[p/blockSize] = b
	}
	b.bits[p%blockSize/64] |= 1 << (p % 64)
	b.n++
}

func (s positions) remove(p int64) {
	if !s.has(p) {
		return
	}
	b := s[p/blockSize]
	b.bits[p%blockSize/64] &^= 1 << (p % 64)
	b.n--
	if b.n == 0 {
		delete(s, p/blockSize)
	}
}

// lower returns the lower of two positions, where 0 stands for none.
func lower(a, b int64) int64 {
	if a == 0 || (b != 0 && b < a) {
		return b
	}
	return a
}
