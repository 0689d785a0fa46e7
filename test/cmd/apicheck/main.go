// Command apicheck compares the exported API of the public packages with the
// released one. It fails if a program that uses the released API could break.
// Additions are allowed, unless their signature has a type of an internal package.
// make lint-api runs it.
//
// It reads the released API from each released commit, once for each version of Go,
// and keeps it in the folder -cache.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
)

// releases are the commits whose API users can rely on. After a release, add its commit.
var releases = []string{"b5ea703", "02aeab4", "c8e3f5d", "f734c3b5", "d833b7bc"}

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
	if err := refuseNewLeaks(leaks); err != nil {
		return err
	}

	for _, released := range releases {
		breaks, err := check{apidiff: *apidiff, cache: *cache, root: root, module: module, commit: released}.run(ctx)
		if err != nil {
			return err
		}
		if len(breaks) > 0 {
			return fmt.Errorf("these changes break programs that use the API of %s:\n%s\nrestore the old API and add the new one beside it; if a change breaks no program, add it to accepted.go with the reason", released, strings.Join(breaks, "\n"))
		}
	}
	return nil
}
