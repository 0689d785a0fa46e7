package sqlscan

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
)

// Every database has Yekbar's functions. One word in them, even in a comment, could change how
// the batches of all users run.
func TestOwnFunctionsDisturbNoBatch(t *testing.T) {
	statements, err := schema.Statements(schema.PostgreSQL, schema.Names{}, 0, schema.Version)
	if err != nil {
		t.Fatal(err)
	}
	var functions [][3]string
	for _, s := range statements {
		if _, function, ok := strings.Cut(s, `CREATE FUNCTION "yekbar"."`); ok {
			name, _, _ := strings.Cut(function, `"`)
			functions = append(functions, [3]string{name, strings.Split(function, "$yekbar$")[1], "function"})
		}
	}
	text := must.Get(json.Marshal(map[string]any{"functions": functions}))
	c := must.Get(parseCatalog(string(text)))
	if c.catches {
		t.Errorf("a function seems to catch errors: %q", catchingSource.Find(text))
	}
	// These names count in all schemas, so they must be rare.
	if lasting := slices.Sorted(maps.Keys(c.functions)); !slices.Equal(lasting, []string{"claim_guard", "outbox_nudge"}) {
		t.Errorf("the functions %q seem to leave state", lasting)
	}
}
