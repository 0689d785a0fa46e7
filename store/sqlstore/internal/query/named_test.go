package query

import (
	"reflect"
	"testing"
)

func TestNamedPutsArgumentsInTheOrderOfTheText(t *testing.T) {
	values := Args{"a": 1, "null": nil, "bytes": []byte("b"), "list": []any{2, 3}, "part": Part("x = ? OR y = '{a}'", []any{4})}
	for _, c := range []struct {
		statement, text string
		args            []any
	}{
		{"{null}, {a}, {bytes}, {a}", "?, ?, ?, ?", []any{nil, 1, []byte("b"), 1}},
		{"IN ({list}) AND {a}", "IN (?, ?) AND ?", []any{2, 3, 1}},
		{"{a} AND {part} AND {a}", "? AND x = ? OR y = '{a}' AND ?", []any{1, 4, 1}},
		{`"odd ""{a}"""."a" WHERE {a}`, `"odd ""{a}"""."a" WHERE ?`, []any{1}},
		{"{unknown}", "{unknown}", nil},
	} {
		if text, args := Named(c.statement, values); text != c.text || !reflect.DeepEqual(args, c.args) {
			t.Errorf("%s gives %s with %v; want %s with %v", c.statement, text, args, c.text, c.args)
		}
	}
}
