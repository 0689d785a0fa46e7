package advice

import (
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/sourcetext"
)

// This test finds advice in the source: each value with a field Mend, and each finding of doctor.
// A file with a TestAdvice function, anywhere in the repository, must quote the message.

// shortestQuote keeps a few common words from counting as a quotation.
const shortestQuote = 16

var formatVerb = regexp.MustCompile(`%(\[\d\])?[-+#.\d]*[a-zA-Z]`)

// A message has the fixed pieces of a text and of its advice.
type message struct {
	file   string
	pieces []string
}

func (m message) isQuotedBy(quote string) bool {
	return slices.ContainsFunc(m.pieces, func(piece string) bool {
		return strings.Contains(piece, quote) || strings.Contains(quote, piece)
	})
}

func TestEveryAdviceHasARow(t *testing.T) {
	t.Parallel()
	quotes := quotesOfRows()
	all := adviceInSource()

	var excused []string
	for _, group := range withoutRow {
		excused = append(excused, group...)
	}
	for _, m := range all {
		if !slices.ContainsFunc(quotes, m.isQuotedBy) && !slices.ContainsFunc(excused, m.isQuotedBy) {
			t.Errorf("%s: add a row that follows this advice, or a reason to withoutRow: %q", m.file, m.pieces)
		}
	}
	for _, quote := range excused {
		if !slices.ContainsFunc(all, func(m message) bool { return m.isQuotedBy(quote) }) {
			t.Errorf("no advice says %q any more: update withoutRow", quote)
		}
	}
}

// quotesOfRows leaves out commands, because many messages name the same one.
func quotesOfRows() (quotes []string) {
	isTest := func(file string) bool { return strings.HasSuffix(file, "_test.go") }
	isTable := func(d ast.Decl) bool {
		function, ok := d.(*ast.FuncDecl)
		return ok && strings.HasPrefix(function.Name.Name, "TestAdvice")
	}

	for _, file := range must.Get(sourcetext.Parse("../..", isTest)) {
		if slices.ContainsFunc(file.Decls, isTable) {
			quotes = append(quotes, piecesOf(file.File)...)
		}
	}
	return slices.DeleteFunc(quotes, func(quote string) bool { return strings.HasPrefix(strings.TrimPrefix(quote, "run "), "yekbar ") })
}

func adviceInSource() (all []message) {
	for _, file := range must.Get(sourcetext.Parse("../..", sourcetext.IsProduct)) {
		values := valuesByName(file.File)
		inDoctor := path.Base(path.Dir(file.Path)) == "doctor"

		ast.Inspect(file.File, func(n ast.Node) bool {
			m := message{file: file.Path}
			for _, part := range partsOfAdvice(n, inDoctor) {
				m.pieces = append(m.pieces, piecesOf(part)...)
				if name, ok := part.(*ast.Ident); ok && len(values[name.Name]) == 1 {
					m.pieces = append(m.pieces, piecesOf(values[name.Name][0])...)
				}
			}
			if len(m.pieces) > 0 { // otherwise it only passes a message on
				all = append(all, m)
			}
			return true
		})
	}
	return all
}

// partsOfAdvice returns the fields or the arguments of a message, or nil for other code.
func partsOfAdvice(n ast.Node, inDoctor bool) (parts []ast.Expr) {
	switch n := n.(type) {
	case *ast.CallExpr:
		if name := sourcetext.Name(n.Fun); inDoctor && (name == "add" || name == "judge") {
			return n.Args
		}
	case *ast.CompositeLit:
		hasMend := false
		for _, element := range n.Elts {
			if field, ok := element.(*ast.KeyValueExpr); ok {
				hasMend = hasMend || sourcetext.Name(field.Key) == "Mend"
				parts = append(parts, field.Value)
			}
		}
		if hasMend {
			return parts
		}
	}
	return nil
}

// valuesByName returns what a file assigns to its constants and variables.
func valuesByName(file *ast.File) map[string][]ast.Expr {
	values := map[string][]ast.Expr{}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ValueSpec:
			for i, value := range n.Values {
				values[n.Names[i].Name] = append(values[n.Names[i].Name], value)
			}
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				name := sourcetext.Name(n.Lhs[i])
				values[name] = append(values[name], value)
			}
		}
		return true
	})
	return values
}

func piecesOf(code ast.Node) (pieces []string) {
	for _, text := range sourcetext.Texts(code) {
		for _, piece := range formatVerb.Split(text, -1) {
			if piece = strings.Trim(piece, " .,:;"); len(piece) >= shortestQuote {
				pieces = append(pieces, piece)
			}
		}
	}
	return pieces
}
