//go:build unix && !linux

package servers

// removeSharedMemory does nothing: the segment of a killed PostgreSQL stays until
// the machine restarts.
func removeSharedMemory(string) error { return nil }
