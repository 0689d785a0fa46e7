package doctor

import (
	"fmt"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
)

func TestDetailLeavesOutTheStoreAndTheClass(t *testing.T) {
	for want, err := range map[string]error{
		"table a is missing":               sqlerror.StoreErrorf("%w: table a is missing", yekbar.ErrSchema),
		"no connection":                    sqlerror.StoreErrorf("no connection"),
		"pgxstore: a pooler":               fmt.Errorf("%w: pgxstore: a pooler", yekbar.ErrEnvironment),
		"shard 2: sqlstore: no connection": fmt.Errorf("shard 2: %w", sqlerror.StoreErrorf("no connection")),
	} {
		if got := detail(err); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
