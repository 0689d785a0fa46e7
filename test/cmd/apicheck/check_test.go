package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// shop is a repository with a root module, a module below it, and packages that
// other programs can't import.
var shop = map[string]string{
	"go.work":           "go 1.26\n\nuse (\n\t.\n\t./leaf\n\t./cmd/shop\n)\n",
	"go.mod":            "module example.com/shop\n\ngo 1.26\n",
	"shop.go":           "package shop\n\nconst Version = 3\n\nfunc Open() {}\n\nfunc Close() {}\n\ntype Store interface{ Get() }\n\ntype Config struct{ Size int }\n",
	"stock/stock.go":    "package stock\n\nfunc Count(id string) int { return len(id) }\n",
	"old/old.go":        "package old\n",
	"internal/i.go":     "package internal\n\nfunc Free() {}\n",
	"leaf/go.mod":       "module example.com/shop/leaf\n\ngo 1.26\n",
	"leaf/leaf.go":      "package leaf\n\ntype Leaf struct{}\n\nfunc (*Leaf) Fall() {}\n",
	"cmd/shop/go.mod":   "module example.com/shop/cmd/shop\n\ngo 1.26\n",
	"cmd/shop/p/all.go": "package p\n\nfunc Free() {}\n",
}

func TestBreaksAreFound(t *testing.T) {
	apidiff := os.Getenv("YEKBAR_APIDIFF")
	if apidiff == "" {
		t.Skip("make lint-api runs this test: it builds apidiff, and names it in YEKBAR_APIDIFF")
	}
	root := t.TempDir()
	git := func(args ...string) string {
		t.Helper()
		args = append([]string{"-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false"}, args...)
		out, err := output(t.Context(), root, nil, "git", args...)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(out)
	}
	writeFiles(t, root, shop)
	git("init", "--quiet")
	git("add", ".")
	git("commit", "--quiet", "--message", "released")
	c := check{apidiff: apidiff, cache: t.TempDir(), root: root, module: "example.com/shop", commit: git("rev-parse", "HEAD")}
	want := func(want ...string) {
		t.Helper()
		got, err := c.run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(got, want) {
			t.Errorf("found:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
	want()

	writeFiles(t, root, map[string]string{ // additions, and changes that other programs can't see
		"more/more.go":      "package more\n",
		"stock/more.go":     "package stock\n\nfunc Add() {}\n",
		"internal/i.go":     "package internal\n",
		"cmd/shop/p/all.go": "package p\n",
		"leaf/leaf.go":      "package leaf\n\ntype Leaf struct{ Colour string }\n\nfunc (*Leaf) Fall() {}\n\nfunc (*Leaf) Grow() {}\n",
	})
	want()

	writeFiles(t, root, map[string]string{
		"shop.go":        "package shop\n\nconst Version = 4\n\nfunc Open() {}\n\ntype Store interface{ Get(); Set() }\n\ntype Config struct{ Size int64 }\n",
		"stock/stock.go": "package stock\n\nfunc Count(id string, more bool) int { return len(id) }\n",
		"leaf/leaf.go":   "package leaf\n\ntype Leaf struct{}\n",
	})
	if err := os.RemoveAll(filepath.Join(root, "old")); err != nil {
		t.Fatal(err)
	}
	want(
		"example.com/shop: Close: removed",
		"example.com/shop: Config.Size: changed from int to int64",
		"example.com/shop: Store.Set: added",
		"example.com/shop: Version: value changed from 3 to 4",
		"example.com/shop/leaf: (*Leaf).Fall: removed",
		"package example.com/shop/old: removed",
		"example.com/shop/stock: Count: changed from func(string) int to func(string, bool) int",
	)

	c.commit = strings.Repeat("1", 40)
	if _, err := c.run(t.Context()); err == nil || !strings.Contains(err.Error(), "git fetch --unshallow") {
		t.Errorf("with a commit that does not exist, run returned error %v", err)
	}
}

func TestTheSchemaMayGrow(t *testing.T) {
	c := check{module: module}
	for line, want := range map[string]bool{
		"- ./store/schema.Version: value changed from 3 to 4": true,
		"- ./store/schema.Version: removed":                   false,
		"- Version: value changed from 3 to 4":                false,
	} {
		if got := isAccepted(c.name(line)); got != want {
			t.Errorf("%s is accepted: %v, want %v", line, got, want)
		}
	}
}

func writeFiles(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
