package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/release"
)

// shop is a repository with a root module, a module below it, and packages that
// other programs can't import.
var shop = map[string]string{
	"go.work":           "go 1.27\n\nuse (\n\t.\n\t./leaf\n\t./cmd/shop\n)\n",
	"go.mod":            "module example.com/shop\n\ngo 1.27\n",
	"shop.go":           releasedShop,
	"stock/stock.go":    "package stock\n\nfunc Count(id string) int { return len(id) }\n",
	"old/old.go":        "package old\n\nfunc Sell() {}\n",
	"spare/spare.go":    "package spare\n\nfunc Free() {}\n",
	"internal/i.go":     "package internal\n\nfunc Free() {}\n",
	"leaf/go.mod":       "module example.com/shop/leaf\n\ngo 1.27\n",
	"leaf/leaf.go":      "package leaf\n\ntype Leaf struct{}\n\nfunc (*Leaf) Fall() {}\n",
	"cmd/shop/go.mod":   "module example.com/shop/cmd/shop\n\ngo 1.27\n",
	"cmd/shop/p/all.go": "package p\n\nfunc Free() {}\n",
}

const releasedShop = `package shop

const Version = 3

func Open()  {}
func Close() {}
func Free()  {}

type Store interface{ Get() }
type Config struct{ Size, Free int }

type Cart[T any] struct{}

func (*Cart[T]) Add(T)  {}
func (*Cart[T]) Free(T) {}

type Till struct{ drawer }
type drawer struct{}

func (drawer) Count() {}
func (drawer) Free()  {}

type Counter interface{ Count() }
`

// changedShop breaks nearly every name of releasedShop.
const changedShop = `package shop

const Version = 4

func Open() {}

type Store interface{ Get(); Set() }
type Config struct{ Size int64 }
type Cart[T any] struct{}
type Till struct{}

type Counter interface{ Count() }
`

// The shop promises every name that doesn't begin with Free.
const shopPromises = `# a comment
. Cart: Free
. Close
. Config: Free
. Counter
. Open
. Store
. Till: Free
. Version
leaf Leaf
old Sell
stock Count
`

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
	c.promises = parsePromises(shopPromises)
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
		"shop.go":        changedShop,
		"stock/stock.go": "package stock\n\nfunc Count(id string, more bool) int { return len(id) }\n",
		"leaf/leaf.go":   "package leaf\n\ntype Leaf struct{}\n",
	})
	for _, folder := range []string{"old", "spare"} {
		if err := os.RemoveAll(filepath.Join(root, folder)); err != nil {
			t.Fatal(err)
		}
	}
	want(
		"`shop.Cart.Add`: removed",
		"`shop.Close`: removed",
		"`shop.Config.Size`: changed from int to int64",
		"`shop.Store.Set`: added",
		"`shop.Version`: value changed from 3 to 4",
		"`shop.Till.Count`: removed",
		"`leaf.Leaf.Fall`: removed",
		"`old`: removed",
		"`stock.Count`: changed from func(string) int to func(string, bool) int",
	)

	// A step excuses the names that it has, but not their members.
	c.steps = release.Steps{
		"- Delete `shop.Cart.Add`, `shop.Close` and `shop.Till.Count`, and the import of `old`.",
		"- Store no `shop.Version`. Look at `shop.Config` and `stock.Count`.",
		"- Call Fall of leaf.Leaf.Fall no more.",
	}
	want(
		"`shop.Config.Size`: changed from int to int64",
		"`shop.Store.Set`: added",
		"`leaf.Leaf.Fall`: removed",
	)

	c.commit = strings.Repeat("1", 40)
	if _, err := c.run(t.Context()); err == nil || !strings.Contains(err.Error(), "git fetch --unshallow") {
		t.Errorf("with a commit that does not exist, run returned error %v", err)
	}
}

func TestWhatTheReleasePromises(t *testing.T) {
	c := check{module: module, promises: parsePromises(promisedNames)}
	for line, want := range map[string]string{
		"- Config.Timeout: removed":                           "`yekbar.Config.Timeout`: removed",
		"- (*Consumer[Tx]).Process: removed":                  "`yekbar.Consumer.Process`: removed",
		"- ./worker.HoldKey: value changed from 1 to 0":       "`worker.HoldKey`: value changed from 1 to 0",
		"- ./store/sqlstore.(*Store).Migrate: removed":        "`sqlstore.Store.Migrate`: removed",
		"- ./store/sqlstore.(*Store).Forget: removed":         "",
		"- ./store/schema.Version: value changed from 3 to 4": "",
		"- BulkStore: removed":                                "",
	} {
		if got := strings.Join(c.judge(line), "\n"); got != want {
			t.Errorf("%s: the break is %q, want %q", line, got, want)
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
