//go:build !linux

package database

import "syscall"

// limitUnacknowledged leaves other systems their own limit for data that nobody acknowledges.
func limitUnacknowledged(syscall.Conn) {}
