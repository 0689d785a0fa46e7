package console_test

import (
	"fmt"
	"html"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A twinAction is an action of the console, and the command that must leave the same rows.
type twinAction struct {
	page, action string   // page is an address, or a state of the page Failures and the pattern of a cause
	fields       []string // names and values
	// command is a command line without --reason. If it has a *, it is the one that the page
	// prints, and * stands for any text. {cause} is the cause, and standard input has sameInput.
	command string
	plan    func(*operate.Operator, operate.Choice) (*operate.Plan[operate.Changes], error) // for memstore
}

const sameInput = `{"units": 12345678901234567890}`

// twinActions builds on the messages of site.seed. Each action builds on those before it.
func twinActions(t *testing.T) []twinAction {
	type (
		op     = *operate.Operator
		choice = operate.Choice
		plan   = *operate.Plan[operate.Changes]
	)
	ctx, held, call := t.Context(), "message?consumer=inventory&id=", "message?consumer=charge&id="
	replay := func(limit int, r operate.ReplayOptions) func(op, choice) (plan, error) {
		return func(o op, c choice) (plan, error) { c.Limit = limit; return o.PlanReplay(ctx, c, r) }
	}
	again := func(newKey bool) func(op, choice) (plan, error) {
		return func(o op, c choice) (plan, error) { return o.PlanAgain(ctx, c, operate.AgainOptions{NewKey: newKey}) }
	}
	retry := func(c operate.OutboxChoice) func(op, choice) (plan, error) {
		return func(o op, _ choice) (plan, error) { return o.PlanOutboxRetry(ctx, c) }
	}
	discard := func(o op, c choice) (plan, error) { return o.PlanDiscard(ctx, c) }
	restore := func(o op, c choice) (plan, error) { return o.PlanRestore(ctx, c, "") }
	due := func(o op, c choice) (plan, error) { return o.PlanDue(ctx, c) }
	return []twinAction{
		{held + "bad-0", "replay", nil, "dead replay inventory bad-0", replay(0, operate.ReplayOptions{})},
		{held + "half", "replay", []string{"even-if-applied", "on"}, "dead replay inventory half --even-if-applied", replay(0, operate.ReplayOptions{EvenIfApplied: true})},
		{held + "bad-1", "correct", []string{"payload", sameInput}, "dead replay inventory bad-1 --payload -",
			replay(0, operate.ReplayOptions{Correction: &operate.Correction{File: []byte(sameInput)}})},
		{held + "bad-2", "discard", nil, "dead discard inventory bad-2", discard},
		{held + "bad-2", "restore", nil, "dead restore *", restore},
		{"dead: no article … in the archive", "discard", nil, "dead discard inventory --all --held-as attempts --cause {cause}", discard},
		{"discarded: no article … in the archive", "restore", nil, "dead restore inventory old-0 old-1 old-2", restore},
		{held + "late-0", "due", nil, "parked now inventory late-0", due},
		{"parked: the price service is away", "due", nil, "parked now *", due},
		{"dead: no article …", "replay", nil, "dead replay * --limit 10 *", replay(10, operate.ReplayOptions{Pace: 20})},
		{"dead: no article …", "replay", nil, "dead replay * --all --pace 20 *", replay(0, operate.ReplayOptions{Pace: 20})},
		{"replay", "stop", nil, "dead stop *", func(o op, c choice) (plan, error) { return o.PlanStop(ctx, c.Cause) }},
		{"dead: no article … in the archive", "replay", []string{"pace", "0"}, "dead replay inventory --all --held-as attempts --cause {cause}", replay(0, operate.ReplayOptions{})},
		{"consumer?name=inventory", "pause", nil, "pause *", nil},
		{"consumer?name=inventory", "resume", nil, "resume *", nil},
		{call + "call-0", "done", []string{"answer", sameInput}, "effects resolve charge call-0 --done --answer -",
			func(o op, c choice) (plan, error) { return o.PlanDone(ctx, c, []byte(sameInput)) }},
		{call + "call-1", "again", nil, "effects resolve charge call-1 --again", again(false)},
		{call + "call-2", "again", []string{"new-key", "on"}, "effects resolve charge call-2 --again --new-key", again(true)},
		{call + "call-3", "drop", nil, "effects resolve charge call-3 --drop", func(o op, c choice) (plan, error) { return o.PlanDrop(ctx, c) }},
		{"message?position=1&id=out-1", "retry", nil, "outbox retry 1", retry(operate.OutboxChoice{Positions: []int64{1}})},
		{"message?position=2&id=out-2", "discard", nil, "outbox discard 2",
			func(o op, _ choice) (plan, error) {
				return o.PlanOutboxDiscard(ctx, operate.OutboxChoice{Positions: []int64{2}})
			}},
		{"message?id=out-2", "restore", nil, "outbox restore *", func(o op, c choice) (plan, error) { return o.PlanOutboxRestore(ctx, c, "") }},
		{"outbox?topic=mail", "retry", nil, "outbox retry *", retry(operate.OutboxChoice{All: true, Topic: "mail"})},
	}
}

func TestEachActionLeavesTheRowsOfItsCommand(t *testing.T) {
	t.Parallel()
	t.Run("memstore", func(t *testing.T) { actOnBoth(newMemorySite(t), newMemorySite(t)) })
	t.Run("pgxstore", func(t *testing.T) {
		t.Parallel()
		d := drivers.Named(t, "pgx")
		actOnBoth(newSite(t, d).withPgxstore(), newSite(t, d))
	})
	onDatabases(t, func(t *testing.T, d drivers.Driver) {
		if d.URL != nil {
			servers.Long(t)
		}
		actOnBoth(newSite(t, d), newSite(t, d))
	})
}

// Wrong twins: the form has another value than the command.
func TestTheComparisonFindsDifferences(t *testing.T) {
	t.Parallel()
	for _, wrong := range []twinAction{
		{page: "dead: no article …", action: "replay", fields: []string{"pace", "5"}, command: "dead replay inventory --all --cause {cause} --limit 10 --pace 20"},
		{page: "message?consumer=charge&id=call-0", action: "done", fields: []string{"answer", "{}"}, command: "effects resolve charge call-0 --done --answer -"},
	} {
		d := drivers.Named(t, "modernc")
		a, b := newSite(t, d), newSite(t, d)
		a.actInConsole(wrong)
		b.actByCommand(wrong)
		if differentRows(a.rows(), b.rows()) == "" {
			t.Errorf("%q leaves the same rows as %s", wrong.fields, wrong.command)
		}
	}
}

func actOnBoth(a, b *site) {
	before := a.rows()
	for _, act := range twinActions(a.T) {
		a.actInConsole(act)
		b.actByCommand(act)
		after := a.rows()
		if different := differentRows(after, b.rows()); different != "" || slices.Equal(before, after) {
			a.Fatalf("%s on %s changes nothing, or not the same as %s:\n%s", act.action, act.page, act.command, different)
		}
		before = after
	}
}

// open returns the page of an action, and the messages that it is about.
func (s *site) open(act twinAction) (answer, operate.Choice) {
	op, err := operate.New(s.store)
	must.Succeed(s, err)
	if act.page == "replay" {
		newest, err := op.Batches(s.Context(), "", 1)
		must.Succeed(s, err)
		return s.get("replay?batch=" + newest[0].ID), operate.Choice{Cause: newest[0].ID}
	}
	state, pattern, isCause := strings.Cut(act.page, ": ")
	if !isCause {
		r, err := http.NewRequestWithContext(s.Context(), http.MethodGet, act.page, nil)
		must.Succeed(s, err)
		return s.get(act.page), operate.Choice{Consumer: r.FormValue("consumer"), IDs: []string{r.FormValue("id")}}
	}
	all, err := op.Failures(s.Context(), yekbar.State(state), "inventory", 0)
	must.Succeed(s, err)
	g := all.Groups[slices.IndexFunc(all.Groups, func(g *operate.Group) bool { return g.Pattern == pattern })]
	return s.get(fmt.Sprintf("failures?state=%s&of=inventory&held-as=%s&cause=%s", state, g.HeldAs, g.Cause)),
		operate.Choice{Consumer: "inventory", All: true, HeldAs: g.HeldAs, Cause: g.Cause}
}

func (s *site) actInConsole(act twinAction) {
	page, c := s.open(act)
	switch {
	case act.action == "correct":
		page = s.ask(http.MethodPost, webform.Forms(page.html)[0]) // Show values
	case act.action == "discard" && c.All:
		page = s.submit(page, act.action) // it asks for a confirmation
	}
	s.submit(page, act.action, act.fields...)
}

func (s *site) actByCommand(act twinAction) {
	s.serve(s.store) // the console doesn't know what the commands have changed
	page, c := s.open(act)
	op, err := operate.New(s.store)
	must.Succeed(s, err)
	if act.action == "correct" {
		must.Succeed(s, op.RecordLook(s.Context(), c.Consumer, c.IDs[0], yekbar.Actor{Name: "ada", Reason: "shown in the console"}))
	}
	by, line := yekbar.Actor{Name: "ada", Reason: "TEXT"}, "yekbar "+strings.ReplaceAll(act.command, "{cause}", c.Cause)
	switch {
	case s.db == nil && act.plan == nil:
		p, err := op.PlanPause(s.Context(), "inventory", act.action == "pause")
		must.Succeed(s, err)
		_, err = p.Apply(s.Context(), by)
		must.Succeed(s, err)
	case s.db == nil:
		p, err := act.plan(op, c)
		must.Succeed(s, err)
		_, err = p.Apply(s.Context(), by)
		must.Succeed(s, err)
	case strings.Contains(line, "*"):
		printed := printedCommands(page)
		i := slices.IndexFunc(printed, regexp.MustCompile(strings.ReplaceAll(line, "*", ".*")).MatchString)
		if i < 0 {
			s.Fatalf("%s doesn't print %s, only %q", page.address, line, printed)
		}
		s.paste(printed[i], 0)
	default:
		s.paste(line+" --reason TEXT", 0)
	}
}

var printedCommand = regexp.MustCompile(`<code class="command">(.*?)</code>`)

func printedCommands(page answer) (all []string) {
	for _, found := range printedCommand.FindAllStringSubmatch(page.html, -1) {
		all = append(all, html.UnescapeString(found[1]))
	}
	return all
}

// paste gives a command line to a shell, and wants one of some exit statuses.
func (s *site) paste(line string, statuses ...int) {
	s.Helper()
	c := exec.CommandContext(s.Context(), "sh", "-c", `yekbar() { exec "$0" "$@"; }; `+line, servers.Build(s, "cmd/yekbar"))
	c.Env, c.Stdin = append(os.Environ(), "YEKBAR_DATABASE="+s.url, "YEKBAR_BY=ada"), strings.NewReader(sameInput)
	if out, err := c.CombinedOutput(); !slices.Contains(statuses, c.ProcessState.ExitCode()) {
		s.Errorf("%s: %v\n%s", line, err, out)
	}
}

func TestTheProgramAcceptsEachPrintedCommand(t *testing.T) {
	t.Parallel()
	s := newSite(t, drivers.Named(t, "modernc"))
	for _, act := range twinActions(t) {
		if act.action == "discard" || strings.Contains(act.command, "--limit") {
			s.actInConsole(act)
		}
	}
	all := map[string]string{} // one of those that differ only in IDs and numbers
	for _, page := range s.crawl("./", "./message?id=out-2") {
		for _, line := range printedCommands(page) {
			all[errortext.Pattern(line)] = line
		}
	}
	if len(all) < 25 {
		t.Fatalf("the pages print only %q", all)
	}
	for _, line := range slices.Sorted(maps.Values(all)) {
		s.paste(line, 0, 1, 5) // 1: it has found a problem; 5: an earlier command has changed the message
	}
}

// unsteady matches times, and the IDs of batches, installations and new idempotency keys.
var unsteady = regexp.MustCompile(`\d{4}-\d\d-\d\d[T ][\d:.]+(Z|[+-]\d\d:\d\d| [+-]\d{4} \S+)?( m=\S+)?|\b1\d{12,18}\b|\b[0-9a-f]{16}\b|\b[0-9a-f]{32}\b|\b[0-9a-f-]{36}\b`)

// rows returns what the store keeps, without times and random IDs. Of the times it keeps
// whether a message is due soon, and how long after the one before it in its batch.
func (s *site) rows() (all []string) {
	ctx := s.Context()
	add := func(table string, values ...any) {
		all = append(all, table+unsteady.ReplaceAllString(fmt.Sprintf(" %+v", values), "*"))
	}
	var next *yekbar.HeldMessage
	for h, err := range s.store.Held(ctx, yekbar.HeldFilter{}) {
		must.Succeed(s, err)
		add("held", h.Position, h.MessageID, h.State, h.Reason, h.Attempts, h.Errors, string(h.Message.Payload), time.Until(h.Due) < time.Minute)
		// The first ten are the trial, and the others a batch of their own.
		if strings.HasPrefix(h.MessageID, "sku-") && h.Position != 10 && h.State == yekbar.StateParked && next.State == h.State {
			add("pace", h.MessageID, next.Due.Sub(h.Due).Round(10*time.Millisecond))
		}
		next = h
	}
	if s.db == nil {
		for e, err := range s.store.Audit(ctx, yekbar.AuditFilter{}) {
			must.Succeed(s, err)
			detail := string(e.Detail)
			e.Detail = nil
			add("audit", *e, detail)
		}
		for r, err := range s.store.OutboxQueue().Rows(ctx, outboxtable.Filter{}) {
			must.Succeed(s, err)
			add("outbox", r.Position, r.State, r.Message, r.Errors)
		}
	} else {
		for _, table := range schema.Tables() {
			s.eachRow(table, add)
		}
	}
	slices.Sort(all)
	return all
}

func (s *site) eachRow(table string, add func(string, ...any)) {
	rows, err := s.db.QueryContext(s.Context(), "SELECT * FROM "+schema.Names{}.Table(s.driver.Dialect, table))
	must.Succeed(s, err)
	defer rows.Close()
	names, err := rows.Columns()
	must.Succeed(s, err)
	for rows.Next() {
		values, targets := make([]any, len(names)), make([]any, len(names))
		for i := range values {
			targets[i] = &values[i]
		}
		must.Succeed(s, rows.Scan(targets...))
		for i, v := range values {
			if b, ok := v.([]byte); ok {
				v = string(b)
			}
			if names[i] == "home" { // it tells one database from another
				v = "*"
			}
			values[i] = fmt.Sprint(names[i], "=", v)
		}
		add(table, values...)
	}
	must.Succeed(s, rows.Err())
}

// differentRows returns "" if both have the same rows.
func differentRows(inConsole, byCommand []string) string {
	if slices.Equal(inConsole, byCommand) {
		return ""
	}
	only := func(a, b []string) []string {
		return slices.DeleteFunc(slices.Clone(a), func(row string) bool { return slices.Contains(b, row) })
	}
	return fmt.Sprintf("console: %.400q\ncommand: %.400q", only(inConsole, byCommand), only(byCommand, inConsole))
}
