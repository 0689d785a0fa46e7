package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/run/hang"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// How the console works
//
// The console has no rules of its own about messages. Package operate reads and changes the
// store, as it does for the program's commands. The console adds rights, forms and HTML.
//
// # From a request to its page
//
//  1. ServeHTTP makes a visit (visit.go), which has everything about one request.
//  2. serve checks the user, the method and the origin, and calls the route: see routes.
//  3. The route checks its parameters. Functions such as oneOf return no error. They record it
//     in visit.wrong, which the route looks at afterwards.
//  4. The route reads the database through reads.go. There, viewers share results, and take turns
//     with two connections.
//  5. The route fills a struct, and render.go executes a file of templates/ with it. markup.go
//     and chart.go make pieces of HTML, and language.go translates with persian.txt. phrases.go
//     translates the sentences of other packages. fault.go writes errors,
//     whose texts not every user may see.
//  6. If the route returns an error, refusal.go makes a page of it.
//
// A form that changes something goes to change.go. That file checks the user's rights, gets a plan
// from operate, applies it, and redirects to a page. change_cause.go does the first two steps for
// the messages of one cause, whose positions the form carries (positions.go). banner.go tells
// the result on that page, and form.go brings a refused form back.
//
// # The pages
//
//	overview.go, needs*.go             the overview, and the page of one consumer
//	failures.go, cause_name.go         dead, parked and discarded messages, by cause
//	replay.go                          the progress of a replay
//	message.go, story.go, payload.go   one message
//	correction.go                      its corrected payloads
//	lists.go                           effects, outbox and audit log
//	checks.go, checks_run.go           the checks
//
// # Goroutines
//
// Each read has a goroutine, and may outlive its request, because other viewers may wait for it.
// The function read returns at once, with a function that waits for the result. So read(…)()
// waits at once, and a page that begins several reads first lets them overlap. Viewers share the
// result, so a page must not change it.
//
// # Words
//
//   - Need: something that waits for a person. The overview lists the needs.
//   - Part: the result of one read, or its error. A page can often do without a part.
//   - Kept: a message whose content the database has: a parked or dead one, or one of the outbox.
//   - Unclear: a held message that may have taken effect.

// New returns the console of a store. It doesn't connect.
//
// Mount the handler under any path that ends with a slash. It looks only at the last
// segment of a path, and all its links are relative.
//
// Only POST changes something, and a form from another origin is refused. Without HTTPS,
// that check compares Origin with Host, so a proxy must then keep the Host header. Pages are
// not cached, can't be framed, and load only the console's own files.
func New(store any, c Config) (http.Handler, error) {
	op, err := operate.New(store)
	if err = errors.Join(err, c.validate()); err != nil {
		return nil, fmt.Errorf("yekbar/console: %w", err)
	}
	c.Logger = plain.Logger(cmp.Or(c.Logger, slog.Default()))
	c.ReadTimeout = cmp.Or(c.ReadTimeout, 2*time.Second)
	if c.Checks == nil {
		c.Checks = func(ctx context.Context) (all []Finding) {
			for _, f := range doctor.Examine(ctx, doctor.Patient{Store: store}) {
				all = append(all, Finding{Check: f.Check, Level: string(f.Level), Text: f.Text, Summary: f.Summary, Mend: f.Mend})
			}
			return all
		}
	}
	return &console{config: c, op: op, reads: newReads(c.Logger)}, nil
}

type console struct {
	config  Config
	op      *operate.Operator
	reads   *reads
	origins http.CrossOriginProtection
	hangs   hang.Watch

	installation atomic.Pointer[string] // its ID; nil until it is read
}

// A route answers requests whose path ends with its name.
type route struct {
	method string
	tab    string // the page that the navigation marks
	serve  func(*visit) error
}

// routes is no variable, because the linker would then keep the pages and their templates in
// every program that imports package service.
func routes() map[string]route {
	return map[string]route{
		"":         {http.MethodGet, "overview", (*visit).overview},
		"consumer": {http.MethodGet, "overview", (*visit).consumer},
		"failures": {http.MethodGet, "failures", (*visit).failures},
		"replay":   {http.MethodGet, "failures", (*visit).replay},
		"message":  {http.MethodGet, "", (*visit).message},
		"effects":  {http.MethodGet, "effects", (*visit).effects},
		"outbox":   {http.MethodGet, "outbox", (*visit).outbox},
		"checks":   {http.MethodGet, "checks", (*visit).checks},
		"audit":    {http.MethodGet, "audit", (*visit).audit},
		"values":   {http.MethodPost, "", (*visit).values},
		"change":   {http.MethodPost, "", (*visit).change},
	}
}

// static has the types of the files that everybody gets, also the page that refuses a user.
var static = map[string]string{
	"console.css": "text/css; charset=utf-8",
	"console.js":  "text/javascript; charset=utf-8",
	"icon.svg":    "image/svg+xml",
}

const contentPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

func (c *console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Content-Security-Policy", contentPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	name := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
	if kind, ok := static[name]; ok {
		h.Set("Content-Type", kind)
		_, _ = io.WriteString(w, readFile(files, "static/"+name)) // the browser has gone
		return
	}
	v := newVisit(c, w, r, name)
	if err := v.serve(); err != nil {
		v.fail(err)
	}
}

// serve lets a request in, or refuses it. Each action checks its own rights as well.
func (v *visit) serve() error {
	if err := v.admitUser(); err != nil {
		return err
	}

	route, exists := routes()[v.page]
	v.tab = route.tab
	isHeadOfPage := v.r.Method == http.MethodHead && route.method == http.MethodGet

	switch {
	case !exists:
		return &refusal{http.StatusNotFound, v.s("There is no such page"), v.t("The console has no page {0}.", code(v.page))}
	case v.r.Method != route.method && !isHeadOfPage:
		v.w.Header().Set("Allow", route.method)
		return &refusal{http.StatusMethodNotAllowed, v.s("Nothing was changed"), v.t("This address takes only {0} requests.", route.method)}
	case v.origins.Check(v.r) != nil:
		return &refusal{http.StatusForbidden, v.s("Nothing was changed"), v.t("The form was sent from another site.")}
	case v.wrong != nil:
		return v.wrong
	}

	if route.method == http.MethodPost {
		if err := v.readForm(); err != nil {
			return err
		}
		return route.serve(v)
	}

	// Without the summary a page could only show zeros. The checks may say why there is none.
	v.readAhead()
	if err := v.readSummary(); err != nil && v.page != "checks" {
		return err
	}

	// The navigation will need the outbox's counts. This only begins the read.
	v.readOutbox()
	return route.serve(v)
}

// admitUser sets v.user, if the request has a user who may see the console.
func (v *visit) admitUser() error {
	var user User
	var signedIn bool
	v.watch("User", 0, func() { user, signedIn = v.config.User(v.r) })

	if !signedIn || strings.TrimSpace(user.Name) == "" {
		return &refusal{http.StatusUnauthorized, v.s("You are not signed in"), v.t("Sign in to the service that shows this console. Then open this page again.")}
	}
	if !user.View {
		return v.forbidden(tr("see the console"))
	}

	// ActOnUnclear counts only together with Act, so later checks needn't test both.
	user.ActOnUnclear = user.ActOnUnclear && user.Act
	v.user = user
	return nil
}

// watch calls a function of the Config, and logs its place if it hangs. A limit of 0 is the default.
func (c *console) watch(field string, limit time.Duration, fn func()) {
	c.hangs.Run(hang.Call{Name: "console.Config." + field, Limit: limit, Log: c.config.Logger}, fn)
}
