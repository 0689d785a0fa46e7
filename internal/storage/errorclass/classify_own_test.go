package errorclass

import (
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
)

// An error that the message would cause in a user's table is ErrEnvironment in
// one of Yekbar's own tables.
func TestClassifyOwn(t *testing.T) {
	for code, want := range map[string]error{
		"23505": yekbar.ErrEnvironment,
		"23514": yekbar.ErrEnvironment,
		"22003": yekbar.ErrEnvironment, // numeric_value_out_of_range
		"2200H": yekbar.ErrEnvironment, // sequence_generator_limit_exceeded
		"42501": yekbar.ErrEnvironment,
		"42804": yekbar.ErrEnvironment, // datatype_mismatch
		"P0001": yekbar.ErrEnvironment, // a trigger's RAISE
		"40001": yekbar.ErrTransient,
		"57P01": yekbar.ErrUnavailable,
		"25P02": nil, // an earlier statement failed, perhaps the handler's
		"54000": nil, // program_limit_exceeded: the message is too large
		"57014": nil,
		"":      nil,
	} {
		if got := ClassifyOwnSQLState(code); !errors.Is(got, want) {
			t.Errorf("ClassifyOwnSQLState(%q) = %v, want %v", code, got, want)
		}
	}
	for number, want := range map[uint16]error{1062: yekbar.ErrEnvironment, 4025: yekbar.ErrEnvironment, 1142: yekbar.ErrEnvironment, 1213: yekbar.ErrTransient, 1153: nil} {
		if got := ClassifyOwnMySQL(number); !errors.Is(got, want) {
			t.Errorf("ClassifyOwnMySQL(%d) = %v, want %v", number, got, want)
		}
	}
	for code, want := range map[int]error{19: yekbar.ErrEnvironment, 1811: yekbar.ErrEnvironment, 5: yekbar.ErrUnavailable, 18: nil} {
		if got := ClassifyOwnSQLite(code); !errors.Is(got, want) {
			t.Errorf("ClassifyOwnSQLite(%d) = %v, want %v", code, got, want)
		}
	}
}
