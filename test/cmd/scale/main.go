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
	"regexp"
	"slices"
	"sync"
	"syscall"

	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

const (
	exitFailed = 1
	exitUsage  = 2
)

type options struct {
	cases         []benchCase
	only          *regexp.Regexp
	top, parallel int
	scale         float64
	fsync         bool
}

func main() {
	subprocess.Role(replicaRole, runReplica)
	subprocess.Role(overloadedRole, runOverloaded)
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

func run(args []string, stdout, stderr io.Writer) int {
	complain := log.New(stderr, "scale: ", 0)
	o, err := parse(args, stdout)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		complain.Printf("%v; --help lists the flags and cases", err)
		return exitUsage
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if err := errors.Join(measure(ctx, o, stdout), servers.Shutdown()); err != nil {
		complain.Print(err)
		return exitFailed
	}
	return 0
}

// measure prints the table of each case as soon as it is complete. It goes on after a failed trial.
func measure(ctx context.Context, o options, out io.Writer) error {
	var errs []error
	for _, c := range o.cases {
		trials := slices.DeleteFunc(c.trials(), func(t trial) bool { return !o.only.MatchString(t.name) })
		if len(trials) == 0 {
			continue
		}
		rows := runTrials(ctx, o, trials)
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}

		for _, r := range rows {
			errs = append(errs, r.err)
		}
		errs = append(errs, printTable(out, c, rows))
	}
	if len(errs) == 0 {
		return fmt.Errorf("--only %s matches no row of these cases", o.only)
	}
	return errors.Join(errs...)
}

func runTrials(ctx context.Context, o options, trials []trial) []row {
	rows := make([]row, len(trials))
	places := make(chan struct{}, o.parallel)
	var running sync.WaitGroup
	for i, t := range trials {
		places <- struct{}{}
		running.Go(func() {
			defer func() { <-places }()
			rows[i].name = t.name
			s := &site{ctx: ctx, options: o, store: t.store, row: &rows[i]}
			defer s.close()
			s.open()
			t.run(s)
		})
	}
	running.Wait()
	return rows
}

func parse(args []string, help io.Writer) (options, error) {
	o := options{cases: cases, only: regexp.MustCompile("")}
	flags := flag.NewFlagSet("scale", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.Func("cases", "comma-separated `names` of cases (default all but overload)", func(names string) (err error) {
		o.cases, err = findCases(names)
		return err
	})
	flags.Func("only", "measure only the rows whose name matches this regular `expression`", func(text string) (err error) {
		o.only, err = regexp.Compile(text)
		return err
	})
	flags.IntVar(&o.top, "top", 0, "list so many of PostgreSQL's statements for each row, by calls and by buffers")
	flags.IntVar(&o.parallel, "parallel", 8, "how many rows of a case are measured at a time")
	flags.BoolVar(&o.fsync, "fsync", false, "make commits durable, as in production")
	flags.Float64Var(&o.scale, "scale", 1, "multiplies all durations and the sizes of tables")

	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		printHelp(help, flags)
		return o, err
	case err != nil:
		return o, err
	case flags.NArg() > 0:
		return o, fmt.Errorf("there are no arguments besides flags, got %q", flags.Arg(0))
	case o.parallel < 1:
		return o, fmt.Errorf("--parallel is %d, want at least 1", o.parallel)
	case !(o.scale >= 0.01 && o.scale <= 100):
		return o, fmt.Errorf("--scale is %v, want 0.01 to 100", o.scale)
	}
	return o, nil
}

func printHelp(out io.Writer, flags *flag.FlagSet) {
	text := "scale measures a wide service and large tables, on database servers of its own.\n\nCases:\n"
	for _, c := range allCases {
		text += fmt.Sprintf("    %-9s %s\n", c.name, c.about)
	}
	_, _ = io.WriteString(out, text+"\nFlags:\n") // a failed write can't be reported
	flags.SetOutput(out)
	flags.PrintDefaults()
}
