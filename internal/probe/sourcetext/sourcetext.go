// Package sourcetext reads the texts of Yekbar's messages from its source, for tests.
package sourcetext

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"strconv"
	"strings"
)

// Unknown stands for a part of a text that is computed.
const Unknown = "%v"

// A File is a parsed Go file.
type File struct {
	Path string // from the root, with slashes
	*ast.File
}

// Parse returns the wanted Go files of the repository at root.
func Parse(root string, wanted func(path string) bool) (files []File, _ error) {
	repository := os.DirFS(root)
	err := fs.WalkDir(repository, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != "." && (path[0] == '.' || path == "bin" || entry.Name() == "testdata"):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || !wanted(path):
			return nil
		}

		code, err := fs.ReadFile(repository, path)
		if err != nil {
			return err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), path, code, parser.SkipObjectResolution)
		files = append(files, File{path, parsed})
		return err
	})
	return files, err
}

// IsProduct reports whether a file is part of the libraries or the program.
func IsProduct(path string) bool {
	top, _, _ := strings.Cut(path, "/")
	return !strings.HasSuffix(path, "_test.go") && top != "test" && top != "bench" && top != "examples"
}

// Texts returns the strings in a piece of code. A sum of strings is one text.
func Texts(code ast.Node) (texts []string) {
	ast.Inspect(code, func(n ast.Node) bool {
		terms := termsOf(n)
		var sum strings.Builder
		for _, term := range terms {
			text := Literal(term)
			sum.WriteString(text)
			if text == Unknown && len(terms) > 1 {
				texts = append(texts, Texts(term)...)
			}
		}

		if strings.ReplaceAll(sum.String(), Unknown, "") != "" {
			texts = append(texts, sum.String())
		}
		return len(terms) == 1
	})
	return texts
}

func termsOf(n ast.Node) []ast.Node {
	if sum, ok := n.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		return append(termsOf(sum.X), termsOf(sum.Y)...)
	}
	return []ast.Node{n}
}

// Literal returns the value of a string literal, and Unknown for other code.
func Literal(n ast.Node) string {
	if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		if text, err := strconv.Unquote(literal.Value); err == nil {
			return text
		}
	}
	return Unknown
}

// Name returns the last name in code such as Run or operate.Run, or "".
func Name(n ast.Node) string {
	switch n := n.(type) {
	case *ast.Ident:
		return n.Name
	case *ast.SelectorExpr:
		return n.Sel.Name
	}
	return ""
}
