package storetest

import (
	"errors"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func schemaChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "migrations run up and down, repeatedly and at the same time", run: migrations[Tx]},
		{name: "missing tables do not count as a failed attempt", run: missingTables[Tx]},
	}
}

func (e *env[Tx]) migrator() storage.Migrator {
	e.Helper()
	m, ok := yekbar.Find[storage.Migrator](e.Store)
	if !ok {
		e.lacks("storage.Migrator")
	}
	return m
}

// wantVersion checks SchemaVersion: the tables have the current version, or don't
// exist. It returns the current version.
func (e *env[Tx]) wantVersion(m storage.Migrator, current bool) (want int) {
	e.Helper()
	have, want, err := m.SchemaVersion(e.ctx)
	if err != nil {
		e.Fatalf("SchemaVersion returned error %v, want none", err)
	}
	if (current && have != want) || (!current && have != 0) || want < 1 {
		e.Errorf("SchemaVersion returned have %d and want %d, while the tables exist: %v; both must be equal if they do, and have must be 0 if they don't", have, want, current)
	}
	return want
}

func migrations[Tx any](e *env[Tx]) {
	m := e.migrator()
	version := e.wantVersion(m, true)
	e.apply("m-1", e.adds("n"))
	if err := m.Migrate(e.ctx); err != nil {
		e.Fatalf("Migrate of current tables returned error %v, want none", err)
	}
	e.wantClaims(1) // Migrate has kept the data
	for _, way := range []struct{ from, to int }{{0, version}, {version, 0}} {
		if sql, err := m.MigrationSQL(way.from, way.to); err != nil || sql == "" {
			e.Errorf("MigrationSQL(%d, %d) returned %q and error %v, want statements and none", way.from, way.to, sql, err)
		}
	}
	for _, to := range []int{-1, version + 1} {
		if err := m.MigrateTo(e.ctx, to); err == nil {
			e.Errorf("MigrateTo(%d), a version that does not exist, returned no error", to)
		}
	}
	for range 2 {
		if err := m.MigrateTo(e.ctx, 0); err != nil {
			e.Fatalf("MigrateTo(0) returned error %v, want none", err)
		}
		e.wantVersion(m, false)
	}
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if err := m.Migrate(e.ctx); err != nil {
				e.Errorf("one of eight simultaneous calls of Migrate returned error %v, want none", err)
			}
		})
	}
	all.Wait()
	e.wantVersion(m, true)
	e.wantClaims(0)
	if !e.apply("m-1", e.adds("n")) {
		e.Error("a claim is still there after its table was dropped and created again")
	}
	if err := m.MigrateTo(e.ctx, version); err != nil {
		e.Errorf("MigrateTo(%d), the tables' current version, returned error %v, want none", version, err)
	}
	e.wantClaims(1)
}

func missingTables[Tx any](e *env[Tx]) {
	m := e.migrator()
	if err := e.backend.Check(e.ctx); err != nil {
		e.Errorf("Check of a fresh store returned error %v, want none", err)
	}
	if err := m.MigrateTo(e.ctx, 0); err != nil {
		e.Fatalf("MigrateTo(0) returned error %v, want none", err)
	}
	e.wantError(e.backend.Check(e.ctx), yekbar.ErrSchema)
	_, err := e.Store.Attempt(e.ctx, claimsOf("m-1"), e.adds("n"))
	if !errors.Is(err, yekbar.ErrSchema) && !errors.Is(err, yekbar.ErrEnvironment) {
		e.Errorf("an attempt without Yekbar's tables returned error %v, want one that wraps ErrSchema or ErrEnvironment", err)
	}
	if yekbar.CountsAsAttempt(err) {
		e.Errorf("error %v of an attempt without Yekbar's tables counts as a failed attempt of the message, want one that does not", err)
	}
	e.wantCounter("n", 0)
	if err := m.Migrate(e.ctx); err != nil {
		e.Fatalf("Migrate returned error %v, want none", err)
	}
	e.wantNothing("m-1", "n")
}
