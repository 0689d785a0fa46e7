package repo

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
)

var (
	// publicStores lead to their backend only through Unwrap.
	publicStores = []string{"yekbar.Store", "memstore.Store", "pgxstore.Store", "sqlstore.Store"}
	// wholeStores make the type that embeds them a backend.
	wholeStores = []string{"storage.Backend", "whole.Store", "memtest.Store"}
)

// A declaredType has what a package's syntax says of one type. All types are named like "sqlstore.Store".
type declaredType struct{ embedded, methods []string }

// declaredTypes has the types of one folder, by name.
type declaredTypes map[string]declaredType

// read adds the types and methods of a file.
func (types declaredTypes) read(source string) error {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}

	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.TypeSpec:
			name := typeName(file, node.Name)
			declared := types[name]
			for _, embedded := range embeddedIn(node) {
				declared.embedded = append(declared.embedded, typeName(file, embedded))
			}
			types[name] = declared

		case *ast.FuncDecl:
			if node.Recv != nil {
				name := typeName(file, node.Recv.List[0].Type)
				declared := types[name]
				declared.methods = append(declared.methods, node.Name.Name)
				types[name] = declared
			}
		}
	}
	return nil
}

// embeddedIn returns the types whose methods a struct, an interface or an alias gets.
func embeddedIn(spec *ast.TypeSpec) (embedded []ast.Expr) {
	var fields []*ast.Field
	switch t := spec.Type.(type) {
	case *ast.StructType:
		fields = t.Fields.List
	case *ast.InterfaceType:
		fields = t.Methods.List
	default:
		if spec.Assign.IsValid() {
			embedded = append(embedded, t)
		}
	}

	for _, field := range fields {
		if field.Names == nil {
			embedded = append(embedded, field.Type)
		}
	}
	return embedded
}

// typeName returns the name of a type with its package, and without pointer and type arguments.
func typeName(file *ast.File, t ast.Expr) string {
	switch t := t.(type) {
	case *ast.StarExpr:
		return typeName(file, t.X)
	case *ast.IndexExpr:
		return typeName(file, t.X)
	case *ast.IndexListExpr:
		return typeName(file, t.X)
	case *ast.SelectorExpr:
		return fmt.Sprintf("%s.%s", t.X, t.Sel)
	case *ast.Ident:
		return file.Name.Name + "." + t.Name
	default:
		return ""
	}
}

// embedsOneOf reports whether a type embeds a wanted type, itself or through other types of its folder.
func (types declaredTypes) embedsOneOf(name string, wanted []string) bool {
	reached := slices.Clone(types[name].embedded)
	for i := 0; i < len(reached); i++ {
		if slices.Contains(wanted, reached[i]) {
			return true
		}
		for _, embedded := range types[reached[i]].embedded {
			if !slices.Contains(reached, embedded) {
				reached = append(reached, embedded)
			}
		}
	}
	return false
}

// passedOver returns the methods of storage.Backend that wrappers declare without being a backend.
func (types declaredTypes) passedOver() (methods []string) {
	for name, declared := range types {
		if !types.embedsOneOf(name, publicStores) || types.embedsOneOf(name, wholeStores) {
			continue
		}
		for _, method := range declared.methods {
			if _, ofBackend := reflect.TypeFor[storage.Backend]().MethodByName(method); ofBackend {
				methods = append(methods, name+"."+method)
			}
		}
	}
	slices.Sort(methods)
	return methods
}

// A test whose wrapper is never called may pass, and shows nothing.
func TestNoWrapperOfAStoreIsPassedOver(t *testing.T) {
	t.Chdir(top)
	folders := map[string]declaredTypes{}
	for file, source := range sources(t, ".go") {
		folder := filepath.Dir(file)
		if folders[folder] == nil {
			folders[folder] = declaredTypes{}
		}
		if err := folders[folder].read(source); err != nil {
			t.Errorf("%s: %v", file, err)
		}
	}

	for folder, types := range folders {
		for _, method := range types.passedOver() {
			t.Errorf("%s: workers call the store's backend instead of %s; embed a whole.Store or a *memtest.Store", folder, method)
		}
	}
}

func TestAWrapperThatIsPassedOverIsFound(t *testing.T) {
	const source = `package shop
		type inner struct{ *pgxstore.Store }
		type wrapper[Tx any] struct{ FIELDS }
		func (*wrapper[Tx]) Attempt() {}
		func (*wrapper[Tx]) Hold() {}`

	for fields, want := range map[string]string{
		"yekbar.Store[Tx]": "shop.wrapper.Hold",
		"*sqlstore.Store":  "shop.wrapper.Hold",
		"inner":            "shop.wrapper.Hold",
		"*memstore.Store; backend storage.Backend": "shop.wrapper.Hold",
		"yekbar.Store[Tx]; storage.Backend":        "",
		"whole.Store[Tx]":                          "",
		"*memtest.Store":                           "",
		"store *sqlstore.Store":                    "",
	} {
		types := declaredTypes{}
		must.Succeed(t, types.read(strings.Replace(source, "FIELDS", fields, 1)))
		if got := strings.Join(types.passedOver(), " "); got != want {
			t.Errorf("with the fields %s: found %q, want %q", fields, got, want)
		}
	}
}
