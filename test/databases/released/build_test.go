package released

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/release"
)

// shopMain runs the package shop until its standard input ends.
const shopMain = `package main

import (
	"context"
	"io"
	"log"
	"os"

	"github.com/yekbar-go/yekbar/test/databases/released/shop"
)

func main() {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	if err := shop.Run(ctx, os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}
`

const billingMain = `package main

import (
	"os"

	"github.com/yekbar-go/yekbar/test/databases/released/billing"
)

func main() { os.Exit(billing.Main()) }
`

// programs has the paths of programs that were built from the release.
type programs struct{ shop, yekbar string }

func buildRelease(t *testing.T) programs {
	t.Helper()
	c := checkOut(t)
	return programs{shop: c.buildService("shop", shopMain), yekbar: c.build("yekbar", filepath.Join(c.tree, "cmd", "yekbar"))}
}

// A checkout has the files of the release.
type checkout struct {
	*testing.T
	tree string
}

// checkOut needs git, and a clone that has the release's commit.
func checkOut(t *testing.T) checkout {
	t.Helper()
	c, archive := checkout{t, t.TempDir()}, filepath.Join(t.TempDir(), "tree.tar")
	c.run(filepath.Join("..", "..", ".."), "git", "archive", "--output", archive, release.Commit)
	c.run(c.tree, "tar", "-xf", archive)
	return c
}

func (c checkout) run(dir, program string, args ...string) {
	c.Helper()
	cmd := exec.CommandContext(c.Context(), program, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK="+filepath.Join(c.tree, "go.work"))
	if out, err := cmd.CombinedOutput(); err != nil {
		c.Fatalf("build commit %s: %s %q: %v\n%s", release.Commit, program, args, err, out)
	}
}

func (c checkout) build(name, folder string) (program string) {
	c.Helper()
	program = filepath.Join(c.TempDir(), name)
	c.run(folder, "go", "build", "-ldflags=-w", "-o", program)
	return program
}

// buildService copies a package of this folder into the checkout, and builds it there.
func (c checkout) buildService(name, main string) (program string) {
	c.Helper()
	folder := filepath.Join(c.tree, "test", "databases", "released", name)
	if err := os.MkdirAll(filepath.Join(folder, "main"), 0o755); err != nil {
		c.Fatal(err)
	}
	for file, text := range map[string]string{name + ".go": read(c.T, name, name+".go"), filepath.Join("main", "main.go"): main} {
		if err := os.WriteFile(filepath.Join(folder, file), []byte(text), 0o644); err != nil {
			c.Fatal(err)
		}
	}
	return c.build(name, filepath.Join(folder, "main"))
}
