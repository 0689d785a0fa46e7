package released

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// The content of the columns that version 9 has and version 6 lacked. The settings are stored
// as JSON, so every field has a value: a renamed one would come back empty.
var (
	storedSettings = settings.Settings{
		Config:      settings.Config{Scope: settings.TopicScope, OwnID: true, Entity: true, Rate: true, Retention: decades},
		Changed:     map[string]time.Time{"Scope": minute},
		ConfirmedAt: minute,
		Import:      settings.Import{WithSource: true, WithoutSource: true, Mismatch: "it has a scope"},
		SQLScope:    settings.OwnScope,
		Queues:      []string{"1f", "2e"},
		QueuesAt:    minute,
		LostAt:      minute,
		RecoveredAt: minute,
	}
	storedWarnings = []yekbar.Warning{{Text: "it's slow", Mend: "add\na worker"}}
)

const storedSetup = `{"scope":"topic"}`

// fillVersion9 stores a consumer's settings, and a worker's warnings and setup.
func fillVersion9[Tx any](t testing.TB, s yekbar.Store[Tx], consumer string) {
	t.Helper()
	name := consumer + "-configured"
	must.Succeed(t, whole.Backend(s).Register(t.Context(), storage.Registration{Consumer: name}))
	must.Succeed(t, whole.Backend(s).ChangeSettings(t.Context(), name, func(s *settings.Settings, _ time.Time) {
		*s = storedSettings
	}))

	row := storage.WorkerMinute{
		Width: time.Minute, Minute: minute, Consumer: name, Worker: "w", StartedAt: minute, StateAt: minute, SeenAt: minute,
		Warnings: storedWarnings, Setup: storedSetup,
	}
	must.Succeed(t, whole.Backend(s).SaveMinutes(t.Context(), []storage.WorkerMinute{row}))
}

// version9 reads the rows of fillVersion9.
func (u *user[Tx]) version9() {
	name := u.name + "-configured"
	all, _, err := u.backend.ReadSettings(u.Context())
	must.Succeed(u, err)
	if !reflect.DeepEqual(all[name], storedSettings) {
		u.Errorf("the consumer has the settings %+v, want %+v", all[name], storedSettings)
	}

	rows, err := u.backend.Minutes(u.Context(), time.Minute, minute)
	must.Succeed(u, err)
	rows = slices.DeleteFunc(rows, func(row storage.WorkerMinute) bool { return row.Consumer != name })
	if len(rows) != 1 || !slices.Equal(rows[0].Warnings, storedWarnings) || rows[0].Setup != storedSetup {
		u.Errorf("the worker has the rows %+v, want one with its warnings and its setup", rows)
	}
}

// claimFromSQL calls PostgreSQL's function claim, as a consumer in another language does.
// It reports whether the message is new.
func (p *place) claimFromSQL(t testing.TB, id string) (isNew bool) {
	t.Helper()
	tx, err := p.db.BeginTx(t.Context(), nil)
	must.Succeed(t, err)
	_, err = tx.ExecContext(t.Context(), "SET LOCAL yekbar.in_transaction = on")
	must.Succeed(t, err)
	must.Succeed(t, tx.QueryRowContext(t.Context(), "SELECT yekbar.claim('python', $1, 'payload'::text, '/shop', 'orders')", id).Scan(&isNew))
	must.Succeed(t, tx.Commit())
	return isNew
}
