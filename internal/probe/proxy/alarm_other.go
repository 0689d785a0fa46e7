//go:build !linux

package proxy

import "time"

// An alarm sleeps as accurately as Go's timers do.
type alarm struct{}

func newAlarm() (*alarm, error)      { return &alarm{}, nil }
func (*alarm) sleep(d time.Duration) { <-time.After(d) }
func (*alarm) close()                {}
