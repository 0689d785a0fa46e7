package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

const usage = `soak runs a shop on a PostgreSQL and a NATS server of its own, causes faults, and
measures the time to recover. Ctrl-C stops it, and prints the finished phases.

Usage:
    soak [--phases NAME,NAME] [--rate N] [--parallel N] [--logs FOLDER]

The exit status is 1 if an order is lost or doubled, a dead letter is wrong, or a
phase can't run. It is 2 for wrong flags, and 130 after Ctrl-C.

Series and their phases:
`

const (
	exitFailed      = 1
	exitUsage       = 2
	exitInterrupted = 130
)

type options struct {
	series         []series
	rate, parallel int
	logs           string
}

func main() {
	subprocess.Role(shopRole, runShop)
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

func run(args []string, stdout, stderr io.Writer) int {
	complain := log.New(stderr, "soak: ", 0)
	o, err := parse(args, stdout)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		complain.Printf("%v; --help lists the flags and phases", err)
		return exitUsage
	}
	if err := os.MkdirAll(o.logs, 0o777); err != nil {
		complain.Printf("--logs: %v", err)
		return exitUsage
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	r := runAll(ctx, o, log.New(stderr, "", log.Ltime))
	err = errors.Join(servers.Shutdown(), r.print(stdout, o), r.err())
	if err != nil {
		complain.Print(err)
	}
	switch {
	case ctx.Err() != nil:
		complain.Print("interrupted; the orders of unfinished series were not checked")
		return exitInterrupted
	case err != nil:
		return exitFailed
	}
	return 0
}

// runAll runs each series on a site of its own.
func runAll(ctx context.Context, o options, progress *log.Logger) report {
	r := make(report, len(o.series))
	var running sync.WaitGroup
	places := make(chan struct{}, o.parallel)
	for i, one := range o.series {
		places <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			r[i] = one.run(ctx, o, progress)
			<-places
		})
		if one.alone {
			running.Wait()
		}
	}
	running.Wait()
	return r
}

func parse(args []string, help io.Writer) (o options, err error) {
	flags := flag.NewFlagSet("soak", flag.ContinueOnError)
	flags.SetOutput(io.Discard) // the caller prints the error
	names := flags.String("phases", "", "comma-separated `names` of phases or series, which run in the order above (default all)")
	flags.IntVar(&o.rate, "rate", 3, "`orders` a second during a fault")
	flags.IntVar(&o.parallel, "parallel", 2, "how many `series` run at a time")
	flags.StringVar(&o.logs, "logs", "bin/soak-logs", "`folder` for the shop's logs, the times of each order, and the idle statements")
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		printHelp(help, flags)
		return o, err
	case err != nil:
		return o, err
	case flags.NArg() > 0:
		return o, fmt.Errorf("there are no arguments besides flags, got %q", flags.Arg(0))
	case o.rate < 1 || o.rate > callsPerSecond/2: // the shop needs room to catch up
		return o, fmt.Errorf("--rate is %d, want 1 to %d", o.rate, callsPerSecond/2)
	case o.parallel < 1:
		return o, fmt.Errorf("--parallel is %d, want at least 1", o.parallel)
	}
	o.series, err = choose(strings.Fields(strings.ReplaceAll(*names, ",", " ")))
	return o, err
}

func printHelp(w io.Writer, flags *flag.FlagSet) {
	text := usage
	for _, one := range allSeries {
		text += "  " + one.name + "\n"
		for _, p := range one.phases {
			text += fmt.Sprintf("    %-18s %s\n", p.name, p.about)
		}
	}
	_, _ = io.WriteString(w, text+"\nFlags:\n") // a failed write can't be reported
	flags.SetOutput(w)
	flags.PrintDefaults()
}
