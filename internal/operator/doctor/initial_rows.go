package doctor

import (
	"github.com/yekbar-go/yekbar/internal/records/initialrows"
	"github.com/yekbar-go/yekbar/store/schema"
)

// initialRows checks the rows that migrations wrote. It returns false if the version is missing.
func (e *examination) initialRows() bool {
	if e.SQL == nil {
		return true
	}

	state, err := initialrows.Inspect(e.ctx, e.SQL, e.Dialect, e.Names)
	if err != nil {
		e.failed("schema", err)
	} else if len(state.Lacking) > 0 {
		e.add("schema", Problem, state.Cure(), "%s", state.Problem())
	}
	return !state.Lacks(schema.SchemaVersion)
}
