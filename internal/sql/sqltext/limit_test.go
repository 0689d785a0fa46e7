package sqltext

import (
	"fmt"
	"testing"

	"github.com/yekbar-go/yekbar/store/schema"
)

func TestQueryWritesOnlyLimitsIntoTheText(t *testing.T) {
	for d, want := range map[schema.Dialect]string{
		schema.MariaDB:    "(a = ? LIMIT 2 OFFSET 3) b = ? LIMIT ? END [1 4 text]",
		schema.PostgreSQL: "(a = $1 LIMIT $2 OFFSET $3) b = $4 LIMIT $5 END [1 2 3 4 text]",
	} {
		text, args := Query(d, "(a = ? LIMIT ? OFFSET ?) b = ? LIMIT ? END", []any{1, 2, int64(3), 4, "text"})
		if got := fmt.Sprintf("%s %v", text, args); got != want {
			t.Errorf("%s gets %s, want %s", d, got, want)
		}
	}
}
