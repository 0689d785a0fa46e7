package sqlstore

import (
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/store/schema"
)

func TestARenameMovesEachTableThatFollowsIt(t *testing.T) {
	merged := []string{schema.Consumers, schema.Positions, schema.EntityVersions} // by Register and moveAll
	for _, table := range tables.All() {
		if (table.Rename == tables.WithClaim) != slices.Contains(messageTables, table.Name) {
			t.Errorf("table %s must be in messageTables if, and only if, its rows belong to a claim", table.Name)
		}
		if (table.Rename == tables.Merged) != slices.Contains(merged, table.Name) {
			t.Errorf("table %s: if a rename merges its rows, add that to moveAll, to memstore and to this test", table.Name)
		}
	}
}
