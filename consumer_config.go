package yekbar

// Config returns the consumer's configuration, with its defaults filled in.
func (c *Consumer[Tx]) Config() Config { return c.config }
