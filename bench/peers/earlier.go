package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// atCommit stands between a contestant's name and the commit from which it was built.
const atCommit = "@"

// buildEarlier returns the contestant yekbar of another commit. remove deletes its program.
func buildEarlier(ctx context.Context, commit string) (c contestant, remove func(), err error) {
	if c, err = find(unbatched); err != nil {
		return c, nil, err
	}
	root, err := output(ctx, ".", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return c, nil, err
	}
	folder, err := os.MkdirTemp("", "yekbar-peers-")
	if err != nil {
		return c, nil, err
	}
	remove = func() { _ = os.RemoveAll(folder) } // a temporary folder that stays does no harm
	c.name, c.program = c.name+atCommit+commit, filepath.Join(folder, "peers")
	archive := filepath.Join(folder, "source.tar")
	for _, command := range [][]string{
		{"git", "-C", root, "archive", "--output", archive, "--end-of-options", commit},
		{"tar", "-xf", archive},
		{"go", "build", "-o", c.program, "./bench/peers"},
	} {
		if _, err := output(ctx, folder, command...); err != nil {
			remove()
			return c, nil, err
		}
	}
	return c, remove, nil
}

// output runs a command in a folder, with that folder's go.work.
func output(ctx context.Context, folder string, command ...string) (string, error) {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = folder
	cmd.Env = append(cmd.Environ(), "GOWORK=auto")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w; it printed:\n%s", command[0], err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
