package survey

// SetLimit replaces rowsAtOnce.
func (c *Counter) SetLimit(rows int) { c.limit = rows }
