package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/alecthomas/kong"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/liveshop"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/web"
	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/internal/text/words"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// runDemoConsole runs yekbar demo --console until it is stopped.
func runDemoConsole(p *program, parsed *kong.Context) (err error) {
	for _, part := range parsed.Path {
		if part.Flag != nil && part.Flag.Name != "console" {
			return &statusError{exitUsage, fmt.Errorf("--console runs a shop of its own, and excludes --%s; yekbar console shows your own database", part.Flag.Name)}
		}
	}
	ctx, stop := untilInterrupted()
	defer stop()
	p.say("yekbar demo: starting a shop, with a temporary SQLite file and a NATS server")
	shop, err := liveshop.Open(ctx)
	if err != nil && ctx.Err() != nil {
		return &statusError{exitInterrupted, errors.New("interrupted")}
	} else if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, shop.Close()) }()
	if err := shop.Run(ctx, func(ctx context.Context) error { return serveShop(ctx, p, shop) }, p.say); err != nil {
		return err
	}
	verdict, err := shop.Verdict(context.WithoutCancel(ctx))
	if err == nil {
		p.say("\nyekbar demo: stopped. " + verdict)
	}
	return err
}

// serveShop serves the shop's console. The provider's page has the same port, so that one tunnel
// reaches both.
func serveShop(ctx context.Context, p *program, shop *liveshop.Shop) error {
	d := shop.Database
	db := d.Open(nil) // a pool of its own, so that pages don't wait for the workers
	defer db.Close()
	store, log := sqlstore.New(db, d.Dialect, sqlstore.Config{}), consoleLogger(p, d)
	user, err := localUser(cmp.Or(actorName(os.Getenv("YEKBAR_BY")), "you"), true)
	if err != nil {
		return err
	}
	pages, err := console.New(store, console.Config{
		User: user, Name: "shop", Environment: "demo", ShowFields: liveshop.ShowFields,
		ReadTimeout: time.Minute, // the database is its own, and the machine may be busy
		Checks:      new(checkedBrokerFlags).checks(d, store, nil), Flags: "--database " + words.ShellQuote("sqlite:"+d.File), Logger: log,
	})
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("start the console: %w", err)
	}
	links, mux := web.NewLinks(pages), http.NewServeMux()
	mux.Handle("/", links)
	mux.Handle("GET /payments", shop.Charges())
	p.say(fmt.Sprintf("\nThe shop runs, and needs you:\n\n%s\n\n%s", liveshop.Tasks(fmt.Sprintf("http://%s/payments", l.Addr())), aboutLinks))
	p.printLinks(ctx, l, links)
	return web.Serve(ctx, l, web.OnlyHosts(nil, mux), log)
}
