package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
)

// The exit statuses of all commands. The help texts describe them. (go run turns
// every status that is not 0 into 1.)
const (
	exitWrong       = 1   // demo: the stock is wrong; doctor, verify: it found a problem
	exitUsage       = 2   // a flag, URL or file is wrong; nothing was changed
	exitInput       = 3   // done in part: some messages, rows or lines were refused
	exitFailed      = 4   // a server or the disk failed or refused
	exitMissing     = 5   // no such consumer, message or claim; nothing was changed
	exitInterrupted = 130 // Ctrl-C or SIGTERM
)

// A statusError ends the program with its status.
type statusError struct {
	status int
	err    error // nil: the command has printed everything already
}

func (e *statusError) Error() string { return fmt.Sprint(e.err) }
func (e *statusError) Unwrap() error { return e.err }

// A program has the standard streams, which kong passes to each command's Run. No
// text that is written to them can control a terminal.
type program struct {
	stdin          io.Reader
	stdout, stderr *terminal.Writer
}

type commands struct {
	Demo       demoCommand       `cmd:"" help:"Run a shop whose workers get killed, and check its stock."`
	DemoWorker demoWorkerCommand `cmd:"" hidden:"" help:"A worker process, which yekbar demo starts."`
	DemoBroker demoBrokerCommand `cmd:"" hidden:"" help:"The broker process, which yekbar demo --chaos starts."`
	DemoStubs  demoStubsCommand  `cmd:"" hidden:"" help:"The payment provider and the mail server, which yekbar demo --effects starts."`
	Verify     verifyCommand     `cmd:"" help:"Test your own worker, in any language, with kills and copies."`
	Migrate    migrateCommand    `cmd:"" help:"Create or update Yekbar's tables."`
	Status     statusCommand     `cmd:"" help:"Show each consumer: parked and dead messages, workers, pause."`
	Find       findCommand       `cmd:"" help:"Show what became of one message ID, in all consumers."`
	Console    consoleCommand    `cmd:"" help:"See what needs a person, and repair it, in a browser."`
	Pause      pauseCommand      `cmd:"" help:"Pause a consumer in all its workers, or everything in a copy."`
	Resume     resumeCommand     `cmd:"" help:"Resume a paused consumer, or everything."`
	Dead       deadCommands      `cmd:"" help:"Inspect, replay or discard dead messages."`
	Parked     parkedCommands    `cmd:"" help:"Inspect parked messages, or retry them now."`
	Effects    effectsCommands   `cmd:"" help:"Inspect calls to other systems, and resolve the unknown ones."`
	Relay      relayCommand      `cmd:"" help:"Publish the messages of the outbox."`
	Outbox     outboxCommands    `cmd:"" help:"Inspect, retry or discard messages of the outbox."`
	Versions   versionsCommands  `cmd:"" help:"Inspect or reset the versions that keep older messages out."`
	Claims     claimsCommands    `cmd:"" help:"Inspect or delete the claim of a message."`
	Consumers  consumersCommands `cmd:"" help:"Confirm a consumer's new subscription."`
	Audit      auditCommand      `cmd:"" help:"List what people changed by hand, and why."`
	Prune      pruneCommand      `cmd:"" help:"Delete claims that are older than a consumer's retention."`
	Erase      eraseCommand      `cmd:"" help:"Remove the content of a message or an ordering key from all tables."`
	Expire     expireCommand     `cmd:"" help:"Remove old copies from the audit log, and old dead messages."`
	Recover    recoverCommand    `cmd:"" help:"After a database restore: catch up, and repeat no call."`
	Rewind     rewindCommand     `cmd:"" help:"Have the broker deliver messages again to one consumer."`
	Import     importCommand     `cmd:"" help:"Turn the rows of another inbox table into claims."`
	Doctor     doctorCommand     `cmd:"" help:"Check the database, the tables, the outbox and the broker."`
	Bench      benchCommand      `cmd:"" help:"Measure what a claim costs on your database."`
	Version    versionCommand    `cmd:"" help:"Print the versions of this program and of the library in it."`
	Help       helpCommand       `cmd:"" help:"Print the help of a command."`

	VersionFlag kong.VersionFlag `name:"version" help:"Print the version."`
}

const description = `Yekbar makes a message that is delivered more than once take effect once. This program shows and repairs its state.

Something is wrong? Set YEKBAR_DATABASE to the database's URL, then run:

    yekbar status         which consumer has parked or dead messages?
    yekbar dead causes    why did messages die?
    yekbar find ID        what became of one message?
    yekbar doctor         is something wrong with the database or the broker?
    yekbar console        all of this in a browser`

// run runs the program and returns its exit status.
func run(args []string) int {
	p := &program{os.Stdin, terminal.NewWriter(os.Stdout), terminal.NewWriter(os.Stderr)}
	log.SetOutput(p.stderr) // for libraries that use the default logger
	parser, err := p.parser()
	if err != nil {
		return p.fail(err, exitFailed)
	}
	c, err := parser.Parse(args)
	if err != nil {
		help := "yekbar"
		var parse *kong.ParseError
		if errors.As(err, &parse) && parse.Context.Command() != "" {
			help += " " + commandOf(parse.Context)
		}
		return p.fail(fmt.Errorf("%s; see %s --help", maskArguments(err.Error(), args), help), exitUsage)
	}
	if err := refuseEmpty(c); err != nil {
		return p.fail(err, exitUsage)
	}
	if err := c.Run(); err != nil {
		return p.fail(err, exitFailed)
	}
	return 0
}

func (p *program) parser() (*kong.Kong, error) {
	return kong.New(&commands{},
		kong.Name("yekbar"),
		kong.Description(description),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true}),
		kong.Vars{"version": version(debug.ReadBuildInfo()), "servers": brokers.ServerForms(), "subscriptions": brokers.Forms(), "foreign": brokers.ForeignForms},
		kong.Bind(p),
		durations,
	)
}

// fail prints err and returns the exit status: that of a *statusError, otherwise
// the given one.
func (p *program) fail(err error, status int) int {
	if s, ok := errors.AsType[*statusError](err); ok {
		status = s.status
		if s.err == nil {
			return status
		}
	}
	// A flag's value or a library's error may contain a URL with its password.
	p.say("yekbar: " + database.Mask(err.Error()))
	return status
}

// maskArguments hides the passwords of the arguments that a text quotes. Unlike fail, it knows where
// a URL ends, so it also finds a password that has a space.
func maskArguments(text string, args []string) string {
	for _, arg := range args {
		joined := strings.Join(strings.Fields(arg), "%20")
		if masked := database.Mask(joined); masked != joined {
			text = strings.ReplaceAll(text, arg, masked)
		}
	}
	return text
}

// say writes a line to standard error. It ignores a write error: there is no
// other place to report it, and the exit status still tells the result.
func (p *program) say(line string) { _, _ = fmt.Fprintln(p.stderr, line) }

// untilInterrupted returns the context of a command that starts processes and must clean
// up after them, even if standard error is a pipe that was closed.
func untilInterrupted() (context.Context, context.CancelFunc) {
	signal.Ignore(syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends the program at once
	return ctx, stop
}
