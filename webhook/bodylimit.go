package webhook

const (
	// bodyCost is the memory for each byte of a body. The worker has a copy, and the garbage
	// collector lets the heap grow to twice its live size.
	bodyCost = 4

	// leastBodyBytes keeps a low MaxRequests from refusing bodies before it refuses requests.
	leastBodyBytes = 64 << 20
)

// totalBodyBytes returns the limit of all bodies together. There is none if MaxBody is
// set: the caller has then chosen how much memory requests may use. So call it
// before withDefaults, which sets MaxBody.
func (c Config) totalBodyBytes() int64 {
	if c.MaxBody > 0 {
		return 0
	}
	c = c.withDefaults()
	memory := int64(c.MaxRequests) << 20

	// GitHub doesn't repeat a refused request, so its bodies get more room.
	if c.Format == GitHub {
		return max(memory, c.MaxBody)
	}
	return max(memory/bodyCost, leastBodyBytes)
}
