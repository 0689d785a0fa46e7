package lastrelease

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// leaveOutDependents leaves out each test file of a folder that needs a file that is left out.
func leaveOutDependents(positions *token.FileSet, siblings []*source) {
	needs := findNeeds(positions, siblings)
	isLeftOut := func(s *source) bool { return s.leftOut != "" }

	for again := true; again; {
		again = false
		for _, s := range siblings {
			if !isLeftOut(s) && slices.ContainsFunc(needs[s], isLeftOut) {
				s.leftOut = needsSibling
				again = true
			}
		}
	}
}

// findNeeds returns, for each external test file, the siblings whose declarations it uses.
func findNeeds(positions *token.FileSet, siblings []*source) map[*source][]*source {
	var external []*ast.File
	byPath := map[string]*source{}
	exportedBy := map[string]*source{} // the names that a file such as export_test.go adds to its package
	for _, s := range siblings {
		byPath[s.path] = s
		if s.leftOut != inside {
			external = append(external, s.syntax)
			continue
		}
		for _, name := range declaredNames(s.syntax) {
			exportedBy[s.syntax.Name.Name+"."+name] = s
		}
	}

	// Without an importer, the check compiles nothing. It reports errors for all imported names,
	// but still resolves the package's own names.
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Error: func(error) {}}
	_, _ = config.Check("tests", positions, external, info)

	needs := map[*source][]*source{}
	for _, s := range siblings {
		for node := range ast.Preorder(s.syntax) {
			var needed *source
			switch node := node.(type) {
			case *ast.Ident:
				if object := info.Uses[node]; object != nil {
					needed = byPath[positions.Position(object.Pos()).Filename]
				}
			case *ast.SelectorExpr:
				needed = exportedBy[types.ExprString(node)]
			}
			if needed != nil {
				needs[s] = append(needs[s], needed)
			}
		}
	}
	return needs
}

// declaredNames returns the names of a file's functions, types, variables and constants.
func declaredNames(file *ast.File) []string {
	var names []string
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.File, *ast.GenDecl:
			return true
		case *ast.FuncDecl:
			if node.Recv == nil {
				names = append(names, node.Name.Name)
			}
		case *ast.TypeSpec:
			names = append(names, node.Name.Name)
		case *ast.ValueSpec:
			for _, name := range node.Names {
				names = append(names, name.Name)
			}
		}
		return false
	})
	return names
}
