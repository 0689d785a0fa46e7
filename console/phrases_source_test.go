package console

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// This file finds the English phrases in the code of other packages, in the form that
// persian_phrases.txt has: with {0}, {1} and so on for each verb of a format and each variable.

const hole = "\x00"

var (
	verb     = regexp.MustCompile(`%(\[\d\])?[.\d]*[a-zA-Z]`)
	holes    = regexp.MustCompile(hole + "+")
	twoWords = regexp.MustCompile(`[a-zA-Z]{2}[:;,]? [a-z]{2}|[a-z]{2} [a-zA-Z]{2}|[a-z]{3}:? \x00|\x00 [a-z]{3}`)
	noProse  = regexp.MustCompile(`^\s*(SELECT|SHOW|CREATE|ALTER|REINDEX|DROP|GRANT|SET|FROM|WHERE|AND|\(\?m\)|\^)|^yekbar [^,.;]*$`)
)

// A source is a package, or some of its files.
type source struct {
	files     []*ast.File
	constants map[string]ast.Expr
}

func parseSource(t *testing.T, pattern string) source {
	t.Helper()
	names, err := filepath.Glob(filepath.Join("..", pattern))
	must.Succeed(t, err)

	s := source{constants: map[string]ast.Expr{}}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		must.Succeed(t, err)
		s.files = append(s.files, file)
		ast.Inspect(file, s.noteConstants)
	}
	return s
}

func (s source) noteConstants(n ast.Node) bool {
	if d, ok := n.(*ast.GenDecl); ok && d.Tok == token.CONST {
		for _, spec := range d.Specs {
			spec := spec.(*ast.ValueSpec)
			for i, value := range spec.Values {
				s.constants[spec.Names[i].Name] = value
			}
		}
	}
	return true
}

// phrases returns the phrases in the parts of the source with these names, or in all of it.
func (s source) phrases(parts ...string) (all []string) {
	var collect func(ast.Node) bool
	collect = func(n ast.Node) bool {
		// A constant counts where it is used.
		if d, ok := n.(*ast.GenDecl); ok && d.Tok != token.VAR {
			return false
		}
		if isCommand := nameOf(n) == "Run" || nameOf(n) == "Mention"; isCommand {
			return false
		}
		e, ok := n.(ast.Expr)
		if !ok {
			return true
		}

		text, variables := s.flatten(e)
		if text == hole {
			return true
		}
		if phrase, ok := asPhrase(text); ok {
			all = append(all, phrase)
		}
		for _, variable := range variables {
			ast.Inspect(variable, collect)
		}
		return false
	}

	for _, file := range s.files {
		ast.Inspect(file, func(n ast.Node) bool {
			isWanted := len(parts) == 0 || slices.Contains(parts, nameOf(n))
			if isWanted {
				ast.Inspect(n, collect)
			}
			return !isWanted
		})
	}
	return all
}

// nameOf returns the name of a function, a variable, a field, or a function that is called. For a
// composite literal it returns the name of its type, followed by {}.
func nameOf(n ast.Node) string {
	bare := func(e ast.Expr) string {
		text := types.ExprString(e)
		return text[strings.LastIndex(text, ".")+1:]
	}

	switch n := n.(type) {
	case *ast.FuncDecl:
		return n.Name.Name
	case *ast.ValueSpec:
		return n.Names[0].Name
	case *ast.KeyValueExpr:
		return bare(n.Key)
	case *ast.CallExpr:
		return bare(n.Fun)
	case *ast.CompositeLit:
		if n.Type != nil {
			return bare(n.Type) + "{}"
		}
	}
	return ""
}

// flatten joins the strings of a sum. Each of its other parts becomes a hole, and is returned.
func (s source) flatten(e ast.Expr) (text string, variables []ast.Expr) {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil && e.Kind == token.STRING {
			return text, nil
		}
	case *ast.Ident:
		if value := s.constants[e.Name]; value != nil {
			return s.flatten(value)
		}
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			left, inLeft := s.flatten(e.X)
			right, inRight := s.flatten(e.Y)
			return holes.ReplaceAllString(left+right, hole), append(inLeft, inRight...)
		}
	}
	return hole, []ast.Expr{e}
}

// asPhrase numbers the holes of a text. It returns false if the text is SQL, a command or a name.
func asPhrase(text string) (string, bool) {
	if text == "" || noProse.MatchString(text) {
		return "", false
	}

	// A text that begins or ends in the middle of a sentence is joined with others.
	if strings.ContainsAny(text[:1], " ,;.:") {
		text = hole + text
	}
	if strings.HasSuffix(text, " ") {
		text += hole
	}

	text = holes.ReplaceAllString(verb.ReplaceAllString(text, hole), hole)
	isProse := twoWords.MatchString(text)
	for i := 0; strings.Contains(text, hole); i++ {
		text = strings.Replace(text, hole, fmt.Sprintf("{%d}", i), 1)
	}
	return text, isProse
}
