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

// buildEarlier returns Yekbar's contestants among chosen, as another commit has them. remove deletes
// their program.
func buildEarlier(ctx context.Context, commit string, chosen []contestant) (earlier []contestant, remove func(), err error) {
	root, err := output(ctx, ".", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return nil, nil, err
	}
	folder, err := os.MkdirTemp("", "yekbar-peers-")
	if err != nil {
		return nil, nil, err
	}
	remove = func() { _ = os.RemoveAll(folder) } // a temporary folder that stays does no harm
	program := filepath.Join(folder, "peers")
	archive := filepath.Join(folder, "source.tar")
	for _, command := range [][]string{
		{"git", "-C", root, "archive", "--output", archive, "--end-of-options", commit},
		{"tar", "-xf", archive},
		{"go", "build", "-C", "bench/peers", "-o", program},
	} {
		if _, err := output(ctx, folder, command...); err != nil {
			remove()
			return nil, nil, err
		}
	}

	for _, c := range chosen {
		if strings.HasPrefix(c.name, unbatched) {
			c.name += atCommit + commit
			c.program = program
			earlier = append(earlier, c)
		}
	}
	return earlier, remove, nil
}

// output runs a command in a folder. Without a workspace, go takes the libraries from that folder.
func output(ctx context.Context, folder string, command ...string) (string, error) {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = folder
	cmd.Env = append(cmd.Environ(), "GOWORK=off")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w; it printed:\n%s", command[0], err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
