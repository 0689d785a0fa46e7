package servers

import (
	"os"
	"path/filepath"
	"testing"
)

// KeepEmpty keeps a copy of a new broker's data. wipe replaces the broker by an empty one at the
// same address, like a container that is created again without a volume.
func (s *Server) KeepEmpty(t testing.TB) (wipe func()) {
	t.Helper()
	data, empty := filepath.Join(s.dir, "data"), filepath.Join(s.dir, "empty")
	restartWithCopy := func(from, to string) {
		need(t, s.Stop())
		need(t, os.RemoveAll(to))
		need(t, copyTree(from, to))
		need(t, s.Restart())
	}

	restartWithCopy(data, empty)
	return func() { restartWithCopy(empty, data) }
}
