package main

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/oddpassword"
)

// Each command line has a mistake, so the program connects to nothing.
func TestNoOutputQuotesAPassword(t *testing.T) {
	for _, line := range []string{
		"status --database postgres://ada:PASSWORD@127.0.0.1:1/shop?connect_timeout=soon",
		"status --database mysql://ada:PASSWORD@127.0.0.1:1",
		"status --database password=PASSWORD:x",
		"version postgres://ada:PASSWORD@127.0.0.1:1/shop",
		"status --databse=postgres://ada:PASSWORD@127.0.0.1:1/shop",
		"relay --database sqlite:none.db --route nats://ada:PASSWORD@127.0.0.1:1?wrong=1",
		"relay --database sqlite:none.db --to https://127.0.0.1:1/hooks/qzkwvx?wrong=1",
	} {
		for _, password := range oddpassword.All(5) {
			args := strings.Fields(line)
			for i := range args {
				args[i] = strings.ReplaceAll(args[i], "PASSWORD", password)
			}

			got := call(t, nil, args...)
			if part := oddpassword.PartIn(got.stdout+got.stderr, password); part != "" || got.status == 0 {
				t.Errorf("for %q, want a failure without %q, and got: %s", args, part, got.stderr)
				break
			}
		}
	}
}
