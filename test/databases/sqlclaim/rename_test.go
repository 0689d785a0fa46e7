package sqlclaim_test

import (
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// rename reports whether the claims have moved.
func (s *site) rename(from, to string) bool {
	err := whole.Backend(s.store).Register(s.ctx, storage.Registration{Consumer: to, FormerNames: []string{from}})
	if !errors.Is(err, settings.ErrMoveWaits) {
		must.Succeed(s, err)
	}
	return err == nil
}

func TestARenameWaitsForAnOpenClaim(t *testing.T) {
	prove(t, func(s *site) {
		s.wantClaim("'inventory', 'earlier', 'x'", fresh)
		open := s.begin()
		s.want("the open claim", s.ask(open, claimOrder), fresh)
		s.want("moved", s.rename(name, "stock"), false)
		s.exec("UPDATE @.consumers SET paused_at = paused_at - interval '1 hour'")
		s.want("moved an hour later", s.rename(name, "stock"), false)
		s.wantClaim("'inventory', 'b', 'x'", renamed)
		s.wantClaim("'stock', 'a', 'x'", moving)
		must.Succeed(s, open.Commit(s.ctx))

		s.exec("UPDATE @.consumers SET paused_at = NULL") // as if the move had begun, and its worker had died
		s.wantClaim("'stock', 'a', 'x'", moving)
		s.wantClaim("'stock', 'b', 'x'", fresh)
		s.want("moved at last", s.rename(name, "stock"), true)
		s.wantClaim("'stock', 'a', 'x'", duplicate)

		open = s.begin()
		s.ask(open, "@.claim('stock', 'c', 'x')")
		s.want("moved back", s.rename("stock", name), false)
		must.Succeed(s, open.Commit(s.ctx))
		s.exec("UPDATE @.consumers SET paused_at = NULL")
		s.wantClaim("'inventory', 'd', 'x'", moving)
		s.want("moved back at last", s.rename("stock", name), true)
		s.wantClaim("'inventory', 'c', 'x'", duplicate)
	},
		twin{"pg_advisory_xact_lock_shared", ""},
		twin{"f.paused_at IS NOT NULL", "false"},
		twin{"p.message_id = key", "false"})
}

func TestAnOldSnapshotDoesNotHideARename(t *testing.T) {
	prove(t, func(s *site) {
		for level, want := range map[string]string{"READ COMMITTED": renamed, "REPEATABLE READ": tryAgain, "SERIALIZABLE": tryAgain} {
			s.wantClaim("'"+level+"', 'a', 'x'", fresh)
			old := s.begin("SET TRANSACTION ISOLATION LEVEL "+level, "SELECT 1")
			s.want("moved", s.rename(level, "new "+level), true)
			s.want(level, s.claimIn(old, "$1, 'a', 'x'", level), want)
		}
	}, twin{"<> 'read committed'", "= ''"})
}
