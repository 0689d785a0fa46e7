package webhook

// totalBodyBytes returns the limit of all bodies together. There is none if MaxBody is
// set: the caller has then chosen how much memory requests may use. So call it
// before withDefaults, which sets MaxBody.
func (c Config) totalBodyBytes() int64 {
	if c.MaxBody > 0 {
		return 0
	}
	c = c.withDefaults()
	return max(int64(c.MaxRequests)<<20, c.MaxBody)
}
