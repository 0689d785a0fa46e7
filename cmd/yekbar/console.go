package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/progress"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/web"
	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

type consoleCommand struct {
	databaseFlags
	Listen       string        `default:"127.0.0.1:0" placeholder:"HOST:PORT" help:"Listen on this address. One that other machines can reach requires --user-header and --trusted-proxy. Default: a free port of 127.0.0.1."`
	ReadOnly     bool          `help:"Remove all actions. Showing a payload's values is still recorded in the audit log."`
	By           string        `env:"YEKBAR_BY" placeholder:"NAME" help:"Your name, for the audit log. Default: your login name. Behind a proxy, the header counts instead."`
	UserHeader   string        `placeholder:"NAME" help:"Behind a proxy that signs people in: the header in which it sends their name."`
	TrustedProxy []string      `placeholder:"ADDRESS" help:"The addresses or networks of that proxy, such as 10.0.0.5 or 10.0.0.0/24. Requests from others are refused."`
	SeeData      []string      `placeholder:"USER" help:"Behind a proxy: the users who may see payloads, headers and the texts of errors; * means everybody. Default: nobody."`
	ActOnUnclear []string      `placeholder:"USER" help:"Behind a proxy: the users who may act on messages and calls that may have taken effect; * means everybody. Default: nobody."`
	Host         []string      `placeholder:"NAME" help:"The host names that a proxy on this machine passes on. Default: only localhost and loopback addresses."`
	Name         string        `placeholder:"TEXT" help:"The name of your service, for the head of each page."`
	Environment  string        `placeholder:"TEXT" help:"Stands beside the name, such as production."`
	ShowFields   []string      `placeholder:"KEY" help:"Show everybody the values of these fields of JSON payloads. Default: hide all values."`
	TraceURL     string        `name:"trace-url" placeholder:"URL" help:"Link each message to your tracing system. {trace} stands for the trace's ID, {id} for the message's."`
	ReadTimeout  time.Duration `default:"2s" placeholder:"TIME" help:"How long a part of a page may read from the database. Default: ${default}."`
	checkedBrokerFlags
}

// Help returns what --help prints below the summary.
func (consoleCommand) Help() string {
	return `Shows failures, their causes, rates and lag in a browser. There you can replay dead messages, resolve unknown effects, and follow one message from its request to its effects. It runs until Ctrl-C or SIGTERM, also while the database is down. To try it on a made-up shop, run yekbar demo --console.

By default it listens on 127.0.0.1, and prints a link that signs one browser in, with all rights. The link works once. Press Enter for a new one. From another machine, use an ssh tunnel; its local port may be another one.

For a team, put it behind a proxy that signs people in, and set --user-header and --trusted-proxy. The proxy must replace that header in every request. Each user that it names may look and act. --see-data and --act-on-unclear grant the other two rights.

The page Checks has the findings of yekbar doctor, with --broker also those about the broker.

Examples:

    yekbar console
    yekbar console --read-only --show-fields order,amount
    ssh -L 8080:127.0.0.1:8080 server yekbar console --listen 127.0.0.1:8080
    yekbar console --listen :8080 --name shop --environment production \
        --user-header X-Forwarded-Email --trusted-proxy 10.0.0.0/24 \
        --see-data ada@shop.example --act-on-unclear '*'

Exit status:

    0    stopped as asked
    2    wrong flags; nothing was served
    4    the address is in use, or at the start the database can't be reached or
         has no tables
    130  interrupted at the start, or while a request was still running`
}

// Run serves the console until it is stopped.
func (c *consoleCommand) Run(p *program) error {
	proxy, proxyErr := c.proxy()
	user, userErr := c.user(proxy)
	address, addressErr := c.address()
	b, brokerErr := c.parseBroker()
	_, databaseErr := c.parse()
	if err := errors.Join(databaseErr, addressErr, proxyErr, userErr, brokerErr); err != nil {
		return &statusError{exitUsage, err}
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("%w; choose another address with --listen, or the port 0 for a free one", err)
	}
	defer l.Close()
	c.LockWait = 0 // the console limits each query itself
	c.outlastsOutages = true
	return c.withSession(p, false, func(ctx context.Context, s *session) error {
		// A second Ctrl-C ends the program at once.
		context.AfterFunc(ctx, func() { signal.Reset(os.Interrupt, syscall.SIGTERM) })
		log := consoleLogger(p, s.database)
		pages, err := console.New(s.store, console.Config{
			User: user, Name: c.Name, Environment: c.Environment, ShowFields: c.ShowFields, TraceURL: c.TraceURL, ReadTimeout: c.ReadTimeout,
			Checks: c.checks(s.database, s.store, b), Flags: c.tableFlags(), Logger: log,
		})
		if err != nil {
			return &statusError{exitUsage, errors.New(asFlags.Replace(err.Error()))}
		}
		defer func() { p.say("yekbar console: stopped") }()
		if proxy != nil {
			p.say(fmt.Sprintf("yekbar console: %s, on %s for the proxy at %s", s.database, l.Addr(), strings.Join(c.TrustedProxy, ", ")))
			return web.Serve(ctx, l, web.OnlyHosts(c.Host, proxy.Guard(pages)), log)
		}
		links := web.NewLinks(pages)
		p.say(fmt.Sprintf("yekbar console: %s\n%s", s.database, aboutLinks))
		p.printLinks(ctx, l, links)
		return web.Serve(ctx, l, web.OnlyHosts(c.Host, links), log)
	})
}

// asFlags names the flags in an error about console.Config.
var asFlags = strings.NewReplacer("yekbar/console: ", "", "Config.TraceURL", "--trace-url", "Config.ShowFields", "--show-fields", "Config.ReadTimeout", "--read-timeout")

const aboutLinks = "Open this link. It works once; Enter prints a new one, and Ctrl-C stops."

// printLinks prints a link now, and a new one after each Enter.
func (p *program) printLinks(ctx context.Context, l net.Listener, links *web.Links) {
	// If nobody reads the output, there is nobody to tell.
	printLink := func() { _, _ = fmt.Fprintf(p.stdout, "http://%s%s\n", l.Addr(), links.New()) }
	printLink()
	go terminal.OnEnter(ctx, p.stdin, printLink)
}

func consoleLogger(p *program, d *database.Database) *slog.Logger {
	return relayLogger(progress.New(p.stderr, 0), false, d.Clean)
}

// address checks --listen, and returns it with an address in place of localhost.
func (c *consoleCommand) address() (string, error) {
	host, port, err := net.SplitHostPort(c.Listen)
	if _, wrongPort := strconv.ParseUint(port, 10, 16); err != nil || wrongPort != nil {
		return "", fmt.Errorf("--listen is %q: use HOST:PORT, such as 127.0.0.1:8080", c.Listen)
	}
	if !web.IsLoopback(host) && !c.behindProxy() {
		return "", fmt.Errorf("--listen %s lets other machines connect: add --user-header and --trusted-proxy for a proxy that signs people in, or use 127.0.0.1 and an ssh tunnel", c.Listen)
	}
	if strings.EqualFold(host, "localhost") {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port), nil
}

func (c *consoleCommand) behindProxy() bool { return c.UserHeader != "" || len(c.TrustedProxy) > 0 }

// proxy checks the flags about signing in. It returns nil if there is no proxy.
func (c *consoleCommand) proxy() (*web.Proxy, error) {
	switch {
	case slices.ContainsFunc(c.Host, func(name string) bool { return name == "" || strings.ContainsAny(name, ":/") }):
		return nil, errors.New("--host takes names without a scheme or a port, such as console.shop.example")
	case c.ReadOnly && len(c.ActOnUnclear) > 0:
		return nil, errors.New("--read-only and --act-on-unclear exclude each other")
	case !c.behindProxy() && len(c.SeeData)+len(c.ActOnUnclear) > 0:
		return nil, errors.New("--see-data and --act-on-unclear require --user-header and --trusted-proxy; the link already grants these rights")
	case !c.behindProxy():
		return nil, nil
	case c.UserHeader == "" || len(c.TrustedProxy) == 0:
		return nil, errors.New("--user-header and --trusted-proxy go together: only the proxy may name the user")
	}
	return web.ParseProxy(c.UserHeader, c.TrustedProxy)
}

// user returns the console's Config.User.
func (c *consoleCommand) user(proxy *web.Proxy) (func(*http.Request) (console.User, bool), error) {
	if proxy == nil {
		return localUser(c.By, !c.ReadOnly)
	}
	return func(r *http.Request) (console.User, bool) {
		name := proxy.User(r)
		granted := func(users []string) bool { return slices.Contains(users, "*") || slices.Contains(users, name) }
		return console.User{Name: name, View: true, SeeData: granted(c.SeeData), Act: !c.ReadOnly, ActOnUnclear: granted(c.ActOnUnclear)}, name != ""
	}, nil
}

// localUser returns a Config.User for a console behind web.Links, which has checked the cookie.
func localUser(by string, acts bool) (func(*http.Request) (console.User, bool), error) {
	user := console.User{Name: actorName(by), View: true, SeeData: true, Act: acts, ActOnUnclear: acts}
	if strings.TrimSpace(user.Name) == "" {
		return nil, errors.New("the audit log needs your name: --by NAME")
	}
	return func(*http.Request) (console.User, bool) { return user, true }, nil
}

// tableFlags returns the flags that name the tables, for commands that pages print. These may run
// in another environment than this program.
func (f *databaseFlags) tableFlags() string {
	switch {
	case f.Schema != "":
		return "--schema " + words.ShellQuote(f.Schema)
	case f.Prefix != "":
		return "--prefix " + words.ShellQuote(f.Prefix)
	}
	return ""
}

// brokerCheckTimeout is the broker's share of the 10 s that the console gives its checks. If a silent
// broker used them up, the page would blame the database.
const brokerCheckTimeout = 7 * time.Second

// checks returns the console's Config.Checks. b may be nil.
func (f *checkedBrokerFlags) checks(d *database.Database, store any, b *brokers.Broker) func(context.Context) []console.Finding {
	return func(ctx context.Context) (all []console.Finding) {
		asking, cancel := context.WithTimeout(ctx, brokerCheckTimeout)
		defer cancel()

		for _, found := range findingsOf(ctx, d, f.patient(asking, store, b)) {
			all = append(all, console.Finding{Check: found.Check, Level: string(found.Level), Text: found.Text, Summary: found.Summary, Mend: found.Mend})
		}
		return all
	}
}
