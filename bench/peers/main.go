package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"time"
)

const usage = `peers compares ways to take messages into PostgreSQL.

Usage:
    peers [--rounds N] [--messages N] [--clients N,N] [--steady TIME] [--rate N]
          [--only NAME,NAME] [--work NAME,NAME] [--latency TIME,TIME]
          [--against COMMIT] [--json] [--chart FILE]
        Measures the contestants in turns, over several rounds. First each takes
        the messages that wait in its queue: that gives its rate and its
        processor time. Then orders come at half load: that gives the time from
        publishing to COMMIT. There is a table for each workload, latency and
        number of clients.
    peers --from FILE,FILE [--only NAME,NAME] [--json] [--chart FILE]
        Measures nothing. It shows the results that runs with --json printed.
    peers --kills N [--messages N] [--clients N] [--only NAME,NAME] [--json]
        Kills each contestant N times with SIGKILL and counts lost and doubled
        orders. Every tenth order is published twice, and the handler fails for
        one in a hundred, once in each process.
    peers --timers N,N [--rounds N] [--steady TIME] [--messages N] [--clients N]
          [--json]
        Fills tables with N waiting timers. Yekbar, River and hand-written SQL
        move them in turns, each for the time of --steady. Then a service shows
        how late its timers fire, and how fast a burst of --messages timers
        does. The user needs the right to run CHECKPOINT.

YEKBAR_TEST_POSTGRES and YEKBAR_TEST_NATS are the servers' URLs. Each turn
creates a database and a stream, so the user needs the right to create databases.

Contestants:
`

const (
	exitFailed = 1
	exitUsage  = 2
)

func main() {
	if text := os.Getenv(workerVariable); text != "" {
		if err := runWorker(text, os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(exitFailed)
		}
		return
	}
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// servers has the URLs of PostgreSQL and NATS.
type servers struct{ postgres, nats string }

type options struct {
	rounds, messages, kills int
	clients, timers         []int
	steady                  time.Duration
	rate                    float64 // orders a second of the steady part; 0: half load
	contestants             []contestant
	workloads               []workload
	latencies               []time.Duration
	from                    []string // files with the results of earlier runs
	against                 string   // a commit
	profile, chart          string
	json                    bool
}

func run(args []string, stdout, stderr io.Writer) int {
	o, err := parse(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	s := servers{os.Getenv("YEKBAR_TEST_POSTGRES"), os.Getenv("YEKBAR_TEST_NATS")}
	if err == nil && o.from == nil && (s.postgres == "" || s.nats == "") {
		err = errors.New("set YEKBAR_TEST_POSTGRES and YEKBAR_TEST_NATS to the servers' URLs, or run make bench-peers, which starts both")
	}
	if err != nil {
		_, _ = fmt.Fprintln(stderr, "peers:", err) // a failed write can't be reported
		return exitUsage
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := measure(ctx, s, o, stdout, stderr); err != nil {
		_, _ = fmt.Fprintln(stderr, "peers:", err)
		return exitFailed
	}
	return 0
}

func measure(ctx context.Context, s servers, o options, stdout, stderr io.Writer) error {
	var (
		report interface{ markdown(io.Writer) error }
		err    error
	)
	if o.against != "" {
		earlier, remove, err := buildEarlier(ctx, o.against, o.contestants)
		if err != nil {
			return fmt.Errorf("--against %s: %w", o.against, err)
		}
		defer remove()
		o.contestants = append(o.contestants, earlier...)
	}
	switch {
	case o.kills > 0:
		report, err = killAll(ctx, s, o, stderr)
	case o.timers != nil:
		report, err = raceTimers(ctx, s, o, stderr)
	case o.from != nil:
		report, err = readSaved(o.from, o.contestants)
	default:
		report, err = race(ctx, s, o, stderr)
	}
	if err != nil {
		return err
	}
	if o.json {
		e := json.NewEncoder(stdout)
		e.SetIndent("", "  ")
		err = e.Encode(report)
	} else {
		err = report.markdown(stdout)
	}
	if r, ok := report.(*raceReport); ok && o.chart != "" {
		err = errors.Join(err, os.WriteFile(o.chart, r.chart(), 0o666))
	}
	return err
}

func parse(args []string, stderr io.Writer) (options, error) {
	var (
		o                              options
		clients, only, work, latencies string
	)
	flags := flag.NewFlagSet("peers", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.IntVar(&o.rounds, "rounds", 5, "how many rounds to measure")
	flags.IntVar(&o.messages, "messages", 5000, "`orders` of a turn; fast contestants get more, slow ones fewer")
	flags.StringVar(&clients, "clients", "8,32", "how many orders are handled at a time, and how many connections a contestant has; --kills and --timers use the first number")
	flags.DurationVar(&o.steady, "steady", 2*time.Second, "how long orders come at half load; 0: skip this part")
	flags.Float64Var(&o.rate, "rate", 0, "orders a second of that part; 0: half load")
	flags.IntVar(&o.kills, "kills", 0, "how often to kill each contestant, instead of measuring")
	flags.Func("timers", "comma-separated `numbers` of waiting timers, to measure timers instead of orders", func(numbers string) (err error) {
		o.timers, err = list(numbers, parseTimers)
		return err
	})
	flags.StringVar(&only, "only", "", "comma-separated `names` of contestants")
	flags.StringVar(&o.against, "against", "", "add Yekbar's contestants as this `commit` has them, 298aeb04 or later; it needs git and a clone")
	flags.StringVar(&work, "work", workloads[0].name, "comma-separated `names` of workloads")
	flags.StringVar(&latencies, "latency", "0", "comma-separated `times` that a proxy adds to each round trip to PostgreSQL, such as 0,1ms; 0: no proxy")
	flags.Func("from", "comma-separated `files` with the output of --json, to show instead of measuring", func(files string) error {
		o.from = strings.Split(files, ",")
		return nil
	})
	flags.StringVar(&o.chart, "chart", "", "write an SVG chart of the ratios to this `file`")
	flags.StringVar(&o.profile, "profile", "", "write CPU profiles of the contestants' last round to this `folder`")
	flags.BoolVar(&o.json, "json", false, "print one JSON object instead of Markdown")
	flags.Usage = func() {
		text := usage
		for _, c := range contestants {
			text += fmt.Sprintf("    %-19s %s\n", c.name, c.about)
		}
		text += "\nWorkloads:\n"
		for _, w := range workloads {
			text += fmt.Sprintf("    %-19s %s\n", w.name, w.about)
		}
		_, _ = io.WriteString(stderr, text+"\nFlags:\n")
		flags.PrintDefaults()
	}
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	var errs [4]error
	o.clients, errs[0] = list(clients, parseClients)
	o.latencies, errs[1] = list(latencies, parseLatency)
	o.workloads, errs[2] = list(work, findWorkload)
	o.contestants, errs[3] = choose(only)
	if err := errors.Join(errs[:]...); err != nil {
		return o, err
	}
	switch {
	case flags.NArg() > 0:
		return o, fmt.Errorf("peers has no arguments besides flags, got %q", flags.Arg(0))
	case o.rounds < 1:
		return o, fmt.Errorf("--rounds is %d, want at least 1", o.rounds)
	case !(o.rate >= 0) || o.rate > 1e6:
		return o, fmt.Errorf("--rate is %v, want 0 to a million", o.rate)
	case o.messages < 100:
		return o, fmt.Errorf("--messages is %d, want at least 100", o.messages)
	case o.kills < 0 || o.kills*10 > min(o.messages, rows):
		return o, fmt.Errorf("--kills is %d, want 0 to a tenth of --messages", o.kills)
	case o.kills > 0 && (o.chart != "" || o.from != nil || latencies != "0" || work != workloads[0].name):
		return o, errors.New("--kills can't be combined with --chart, --from, --latency or --work")
	case o.timers != nil && !onlyGiven(flags, "timers", "rounds", "steady", "messages", "clients", "json"):
		return o, errors.New("--timers can be combined only with --rounds, --steady, --messages, --clients and --json")
	case o.timers != nil && o.steady < 100*time.Millisecond:
		return o, fmt.Errorf("--steady is %v, want at least 100ms with --timers", o.steady)
	case o.against != "" && o.from != nil:
		return o, errors.New("--against can't be combined with --from, which measures nothing")
	case o.chart != "" && !slices.ContainsFunc(o.contestants, func(c contestant) bool { return c.name == reference }):
		return o, fmt.Errorf("--chart shows ratios to %s: add it to --only", reference)
	}
	return o, nil
}

// onlyGiven reports whether the command line has no other flags than these.
func onlyGiven(flags *flag.FlagSet, names ...string) bool {
	only := true
	flags.Visit(func(f *flag.Flag) { only = only && slices.Contains(names, f.Name) })
	return only
}

// list parses each of the comma-separated values of a flag.
func list[T any](text string, parse func(string) (T, error)) (values []T, err error) {
	var seen []string
	for one := range strings.SplitSeq(text, ",") {
		if one = strings.TrimSpace(one); slices.Contains(seen, one) {
			continue
		}
		value, err := parse(one)
		if err != nil {
			return nil, err
		}
		seen, values = append(seen, one), append(values, value)
	}
	return values, nil
}

func parseClients(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > 1000 {
		return 0, fmt.Errorf("--clients: %q is not a number from 1 to 1000", text)
	}
	return n, nil
}

func parseLatency(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 || d > time.Second {
		return 0, fmt.Errorf("--latency: %q is not a time from 0 to 1s, such as 1ms", text)
	}
	return d, nil
}
