package sqlstore

import (
	"context"
	"database/sql"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
)

func TestAProgramWithDBResolverNeedsGormyekbar(t *testing.T) {
	gorm := &debug.Module{Path: "gorm.io/gorm"}
	resolver := &debug.Module{Path: "gorm.io/plugin/dbresolver"}
	session := &debug.Module{Path: "github.com/yekbar-go/yekbar/gormyekbar"}

	ownModules := programModules
	defer func() { programModules = ownModules }()
	db := sql.OpenDB(Guard(&fake{}))
	defer db.Close()

	for name, c := range map[string]struct {
		modules []*debug.Module
		reason  string
		refused bool
	}{
		"GORM alone":      {modules: []*debug.Module{gorm}},
		"dbresolver":      {modules: []*debug.Module{gorm, resolver}, refused: true},
		"with gormyekbar": {modules: []*debug.Module{gorm, resolver, session}},
		"with a reason":   {modules: []*debug.Module{gorm, resolver}, reason: "only the reports use GORM"},
	} {
		programModules = func() []*debug.Module { return c.modules }
		handle := func(context.Context, *sql.Tx, *yekbar.Message) error { return nil }
		_, err := yekbar.NewConsumer("inventory", New(db, PostgreSQL, Config{AllowUnguarded: c.reason}), handle, yekbar.Config{})
		if (err != nil) != c.refused || (c.refused && !strings.Contains(err.Error(), "gormyekbar.Session")) {
			t.Errorf("%s: got %v, want a refusal: %t", name, err, c.refused)
		}
	}
}
