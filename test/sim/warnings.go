package sim

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/storage"
)

// A logReader checks the warnings and errors that a process logs.
type logReader struct {
	slog.Handler
	p *process
}

func (l logReader) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || l.Handler.Enabled(ctx, level)
}

func (l logReader) WithAttrs(attrs []slog.Attr) slog.Handler {
	return logReader{l.Handler.WithAttrs(attrs), l.p}
}

func (l logReader) Handle(ctx context.Context, r slog.Record) error {
	if l.p.on["last"] {
		l.p.checkLastAttempt(r)
	}

	switch p, line := l.p, r.Message; {
	case strings.Contains(line, "ordering key fill the worker"):
		p.locked(func() { p.occurred("a hot key is parked") })
	case strings.Contains(line, "gives its deliveries back"):
		p.locked(func() { p.occurred("a worker stands aside") })
	case strings.Contains(line, "tenant of this message is slow"):
		p.locked(func() { p.occurred("a tenant is slow") })
	case r.Level < slog.LevelWarn:
	case strings.Contains(line, "the process stood still"):
		p.locked(func() { p.checkStoodStill(line) })
	case isAlarm(line):
		p.locked(func() { p.checkNotFrozen(line) })
	case strings.Contains(line, "was restored"):
		p.locked(func() { p.checkLogged(line, p.lostClaims || p.looksRestored) })
	case strings.Contains(line, "all its claims are gone"):
		p.locked(func() { p.checkLogged(line, p.lostClaims) })
	case strings.HasPrefix(line, "Config.") && strings.Contains(line, "--identity"):
		field, _, _ := strings.Cut(strings.TrimPrefix(line, "Config."), " ")
		p.locked(func() {
			stored := slices.Concat(p.owed[p.release.name[consumerRole]], p.owed[p.release.name[effectRole]])
			p.checkLogged(line, slices.Contains(stored, field) && !slices.Contains(p.logged, field))
			p.logged = append(p.logged, field)
		})
	}
	return l.Handler.Handle(ctx, r)
}

// The following methods need the lock.

func (p *process) checkLogged(line string, due bool) {
	if !due {
		p.violate("false warning", "%s logs: %s", p.name, line)
	}
}

// checkWarnings checks the warnings in a row of minutes. A worker that writes one has passed
// its checks, so it must also have logged the changes that it has stored.
func (p *process) checkWarnings(row storage.WorkerMinute) {
	for _, field := range p.owed[row.Consumer] {
		if !slices.Contains(p.logged, field) {
			p.violate("no warning", "%s has not logged the change of %s", p.name, field)
		}
	}
	p.checkRelayHealth(row)
	for _, warning := range row.Warnings {
		if !p.hasCause(warning.Text) {
			p.violate("false warning", "%s reports for %q: %s", p.name, row.Consumer, warning.Text)
		}
	}
}

// hasCause reports whether the run has given a cause for a warning.
func (p *process) hasCause(warning string) bool {
	switch about := func(text string) bool { return strings.Contains(warning, text) }; {
	case about("can't be deleted"):
		return !p.troubledAt.IsZero() || p.db.bySQL != nil // SQLite's only writer may be busy
	case about("while the consumer is paused"):
		return p.on["push"] && p.caps.MaxAttempts > 0
	case about("the handler hangs at"): // that of a request; the timers of a frozen process run
		return p.on["stuck"] || !p.thaw.IsZero()
	case about("hangs at"):
		return p.hasHung
	case about("occupy the handlers"):
		return !p.on["tenants"] && (p.on["timeout"] || p.on["stuck"] || p.on["burst"] || !p.troubledAt.IsZero())
	case about("its own transaction"):
		return p.on["lasting"]
	case about("Retention is"):
		return p.ranBeside(func(r release) bool { return r.keepsLong != p.release.keepsLong })
	case about("Entity is"):
		return p.ranBeside(func(r release) bool { return r.entity != p.release.entity })
	case about("can overtake them"):
		return p.release.renamed[effectRole]
	case about("in the wrong order"): // a copy has a later time than its original
		return p.on["payload"] && (p.on["copy"] || slices.ContainsFunc(p.sortedItems(), func(it *item) bool { return it.excused }))
	case about("the same version"):
		return p.on["versions"]
	}
	return false
}

// ranBeside reports whether a process with such a release has run since this one started.
func (p *process) ranBeside(such func(release) bool) bool {
	return slices.ContainsFunc(p.all, func(other *process) bool {
		return other.orders != nil && such(other.release) && (!other.dead || other.troubledAt.After(p.startedAt))
	})
}
