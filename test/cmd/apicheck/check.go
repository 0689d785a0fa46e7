package main

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/probe/release"
)

// A check compares the API of a repository's public packages with that of a commit.
type check struct {
	apidiff string // path of the program apidiff
	cache   string // folder for the released API
	root    string // folder of the repository
	module  string // beginning of the import path of all public packages
	commit  string

	promises promises
	steps    release.Steps
}

// run returns the changes that break a promised name, and that no upgrade step names.
func (c check) run(ctx context.Context) ([]string, error) {
	old, err := c.readReleased(ctx)
	if err != nil {
		return nil, err
	}
	found, err := c.diff(ctx, c.root, "-incompatible", old, c.module)
	if err != nil {
		return nil, fmt.Errorf("compare the API with that of %s: %w", c.commit, err)
	}
	return c.judge(found), nil
}

// judge returns a line for each change in apidiff's report that needs an upgrade step and has none.
func (c check) judge(report string) (breaks []string) {
	isNamed := func(name string) bool { return c.steps.Name(name) }
	for line := range strings.Lines(report) {
		change := parseChange(strings.TrimSpace(line), c.module)
		names := c.promises.brokenBy(change, c.module)
		if len(names) > 0 && !slices.ContainsFunc(names, isNamed) {
			breaks = append(breaks, "`"+strings.Join(names, "` or `")+"`: "+change.what)
		}
	}
	return breaks
}

// readReleased returns the file with the released API. Each version of Go needs its
// own file, because it can't read those of others.
func (c check) readReleased(ctx context.Context) (file string, err error) {
	done := filepath.Join(c.cache, strings.Join([]string{"api", c.commit, runtime.Version(), filepath.Base(c.apidiff)}, "-"))
	if _, err := os.Stat(done); err == nil {
		return done, nil
	}
	if _, err := output(ctx, c.root, nil, "git", "cat-file", "-e", c.commit+"^{commit}"); err != nil {
		return "", fmt.Errorf("this clone lacks the released commit %s; if the clone is shallow, run git fetch --unshallow", c.commit)
	}
	temp, err := os.MkdirTemp("", "yekbar-api-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	if err := c.extract(ctx, temp); err != nil {
		return "", fmt.Errorf("extract the files of commit %s: %w", c.commit, err)
	}
	if err := os.MkdirAll(c.cache, 0o755); err != nil {
		return "", err
	}
	// The file gets its final name when it is complete, because a run may be interrupted.
	made := done + ".new"
	if _, err := c.diff(ctx, temp, "-w", made, c.module); err != nil {
		return "", fmt.Errorf("write the API of commit %s: %w", c.commit, err)
	}
	return done, os.Rename(made, done)
}

// diff runs apidiff for the public modules of a folder. It uses the modules in that
// folder, and not the versions that they require of one another.
func (c check) diff(ctx context.Context, tree string, args ...string) (report string, err error) {
	text, err := output(ctx, tree, nil, "go", "work", "edit", "-json")
	if err != nil {
		return "", err
	}
	var work struct {
		Go  string
		Use []struct{ DiskPath string }
	}
	if err := json.Unmarshal([]byte(text), &work); err != nil {
		return "", err
	}
	own := "go " + work.Go + "\n"
	for _, use := range work.Use {
		dir := path.Clean(use.DiskPath)
		if !isPrivateFolder(dir) {
			own += fmt.Sprintf("use %q\n", filepath.Join(tree, dir))
		}
	}
	temp, err := os.MkdirTemp("", "yekbar-work-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	file := filepath.Join(temp, "go.work")
	if err := os.WriteFile(file, []byte(own), 0o644); err != nil {
		return "", err
	}
	sums, err := os.ReadFile(filepath.Join(tree, "go.work.sum"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	if err := os.WriteFile(file+".sum", sums, 0o644); err != nil {
		return "", err
	}
	return output(ctx, tree, []string{"GOWORK=" + file}, c.apidiff, append([]string{"-m"}, args...)...)
}

// isPrivateFolder reports whether a folder of the repository has no API for users.
func isPrivateFolder(folder string) bool {
	first, _, _ := strings.Cut(folder, "/")
	return slices.Contains([]string{"cmd", "bench", "internal", "test"}, first)
}

// extract writes the commit's files into a folder. Unlike git worktree, it does not
// change the repository.
func (c check) extract(ctx context.Context, into string) error {
	archive, err := output(ctx, c.root, nil, "git", "archive", "--format=tar", c.commit)
	if err != nil {
		return err
	}
	for r := tar.NewReader(strings.NewReader(archive)); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if h.Typeflag != tar.TypeReg {
			continue
		}
		if !filepath.IsLocal(h.Name) {
			return fmt.Errorf("the commit has the file name %q, which leads out of the folder", h.Name)
		}
		file := filepath.Join(into, h.Name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		text, err := io.ReadAll(r)
		if err != nil {
			return err
		}
		if err := os.WriteFile(file, text, 0o644); err != nil {
			return err
		}
	}
}

// output runs a program and returns its standard output. An error contains its
// standard error.
func output(ctx context.Context, dir string, env []string, program string, args ...string) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &stdout, &stderr
	cmd.Env = append(os.Environ(), env...)
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", filepath.Base(program), strings.Join(args, " "), err, stderr.Bytes())
	}
	return stdout.String(), nil
}
