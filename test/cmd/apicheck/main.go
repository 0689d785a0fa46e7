// Command apicheck compares the exported API of the public packages with that of the release.
// It fails if a name of promised.txt has changed so that a program could break, unless an upgrade
// step in the changelog names it. Additions are allowed, unless their signature has a type of an
// internal package. make lint-api runs it.
//
// It reads the released API from the release's commit, once for each version of Go, and keeps it
// in the folder -cache.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"

	"github.com/yekbar-go/yekbar/internal/probe/release"
)

const module = "github.com/yekbar-go/yekbar"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "apicheck:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("apicheck", flag.ContinueOnError)
	apidiff := flags.String("apidiff", "", "the program golang.org/x/exp/cmd/apidiff")
	cache := flags.String("cache", "", "the `folder` that keeps the released API")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *apidiff == "" || *cache == "" || flags.NArg() > 0 {
		return errors.New("-apidiff and -cache are required; run make lint-api")
	}
	root, err := output(ctx, ".", nil, "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return err
	}
	root = strings.TrimSpace(root)

	leaks, err := findLeaks(ctx, root, module)
	if err != nil {
		return err
	}
	if err := refuseLeaks(leaks); err != nil {
		return err
	}

	steps, err := release.ReadSteps(root)
	if err != nil {
		return err
	}
	c := check{
		apidiff: *apidiff, cache: *cache, root: root, module: module, commit: release.Commit,
		promises: parsePromises(promisedNames), steps: steps,
	}
	breaks, err := c.run(ctx)
	if err != nil {
		return err
	}
	if len(breaks) > 0 {
		return fmt.Errorf("these changes break programs of the release %s:\n%s\n"+
			"undo each change; or, if users gain from it, write an upgrade step in CHANGELOG.md, under Unreleased, with its name as it stands above",
			release.Commit, strings.Join(breaks, "\n"))
	}
	return nil
}
