package sqlstore_test

import (
	"context"
	"database/sql"
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// database/sql can't scan an array into a slice, but pgx can. The guard must not hide that.
func TestTheDriverScansItsColumnsBehindTheGuard(t *testing.T) {
	t.Parallel()
	s := newSQLTest(t, drivers.Named(t, "pgx"), sqlFixture{})

	var tags []string
	_, err := s.attempt(s.ctx, "m-1", func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, "SELECT ARRAY['green', 'black']").Scan(&tags)
	})

	noError(t, err)
	if !slices.Equal(tags, []string{"green", "black"}) {
		t.Errorf("the handler has read %q", tags)
	}
}
