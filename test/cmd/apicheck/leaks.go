package main

import (
	"context"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"slices"
	"strings"
)

// A leak is an exported name whose signature has a type of an internal package. Users can't
// write that signature, for example to wrap a store.
type leak struct {
	name     string // such as store/sqlstore.Store.Replay
	internal string // such as storage.Lease
}

// refuseLeaks returns an error that names the leaks, or nil if there are none.
func refuseLeaks(leaks []leak) error {
	var lines string
	for _, l := range leaks {
		lines += l.name + " has " + l.internal + "\n"
	}
	if lines == "" {
		return nil
	}
	return fmt.Errorf("these exported names have a type of an internal package in their signature, which users can't import:\n%s"+
		"use a public type, or don't export the name", lines)
}

// findLeaks returns the leaks of all public packages in a workspace.
func findLeaks(ctx context.Context, root, module string) ([]leak, error) {
	packages, err := loadPublic(ctx, root, module)
	if err != nil {
		return nil, fmt.Errorf("read the types of the public packages: %w", err)
	}

	var leaks []leak
	for _, pkg := range packages {
		folder, isBelowRoot := strings.CutPrefix(pkg.Path(), module+"/")
		if !isBelowRoot {
			folder = pkg.Name()
		}
		for _, name := range pkg.Scope().Names() {
			if !token.IsExported(name) {
				continue
			}
			for _, part := range partsOf(pkg.Scope().Lookup(name)) {
				for _, internal := range internalTypes(part.typ, map[types.Type]bool{}) {
					leaks = append(leaks, leak{folder + "." + name + part.selector, internal})
				}
			}
		}
	}
	return leaks, nil
}

// loadPublic compiles the packages that users can import, and reads their types.
func loadPublic(ctx context.Context, root, module string) ([]*types.Package, error) {
	libraries, err := output(ctx, root, nil, "go", "list", "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "work")
	if err != nil {
		return nil, err
	}
	public := slices.DeleteFunc(strings.Fields(libraries), func(path string) bool {
		return isInternal(path) || isPrivateFolder(strings.TrimPrefix(path, module+"/"))
	})
	slices.Sort(public)

	list, err := output(ctx, root, nil, "go", append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, public...)...)
	if err != nil {
		return nil, err
	}
	compiled := map[string]string{} // the compiler's file, by import path
	for line := range strings.Lines(list) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		compiled[path] = file
	}

	reader := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(compiled[path])
	})
	packages := make([]*types.Package, len(public))
	for i, path := range public {
		if packages[i], err = reader.Import(path); err != nil {
			return nil, err
		}
	}
	return packages, nil
}

func isInternal(importPath string) bool { return strings.Contains(importPath+"/", "/internal/") }
