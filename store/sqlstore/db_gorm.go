package sqlstore

import (
	"errors"
	"runtime/debug"
	"slices"
	"sync"
)

// GORM's plugin dbresolver takes statements away from a *sql.DB that is GORM's ConnPool, and sends
// them to pools of its own. These have no guard, so the store never sees the statements. Only the
// program's modules show the risk.

// programModules returns the modules that the program was built with.
var programModules = sync.OnceValue(func() []*debug.Module {
	if build, ok := debug.ReadBuildInfo(); ok {
		return build.Deps
	}
	return nil
})

// checkResolver refuses a program that has dbresolver, but not the module that keeps it out of a
// handler's transaction.
func checkResolver() error {
	has := func(path string) bool {
		return slices.ContainsFunc(programModules(), func(m *debug.Module) bool { return m.Path == path })
	}
	if !has("gorm.io/plugin/dbresolver") || has("github.com/yekbar-go/yekbar/gormyekbar") {
		return nil
	}

	return errors.New("sqlstore: this program has GORM's plugin dbresolver, which can send a handler's changes past its transaction, so that they " +
		"happen twice: let handlers use gormyekbar.Session(ctx, root, tx). If no handler uses GORM with that plugin, write that into Config.AllowUnguarded")
}
