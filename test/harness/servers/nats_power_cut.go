package servers

import (
	"os"
	"path/filepath"
	"testing"
)

// SyncNATS keeps a copy of the messages of a stream, as if only they had reached the disk. After
// powerCut the stream has no later messages, while its consumers keep their places.
func (s *Server) SyncNATS(t testing.TB, stream string) (powerCut func()) {
	t.Helper()
	messages := filepath.Join(s.dir, "data", "jetstream", "$G", "streams", stream, "msgs")
	synced := filepath.Join(t.TempDir(), "msgs")
	need(t, copyTree(messages, synced))

	return func() {
		need(t, s.Stop())
		need(t, os.RemoveAll(messages))
		need(t, copyTree(synced, messages))
		need(t, s.Restart())
	}
}
