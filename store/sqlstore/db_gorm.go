package sqlstore

import (
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar"
)

var (
	usesResolver    atomic.Bool
	resolverWarning = yekbar.Warning{
		Text: "this program uses sqlstore.DB and GORM's plugin dbresolver. If sqlstore.DB is GORM's ConnPool, " +
			"dbresolver sends changes past the handler's transaction, and they can happen twice",
		Mend: "use gormyekbar.Session(ctx, root, tx) instead",
	}
)

// warnOfResolver is called by DB. The statements that GORM's plugin dbresolver takes away
// never come here, and its own pools have no guard. Only the program's modules show the risk.
var warnOfResolver = sync.OnceFunc(func() {
	if build, ok := debug.ReadBuildInfo(); ok && resolverMayEscape(build.Deps) {
		usesResolver.Store(true)
		slog.Warn("sqlstore: " + resolverWarning.Text + ": " + resolverWarning.Mend)
	}
})

func resolverMayEscape(modules []*debug.Module) bool {
	has := func(path string) bool {
		return slices.ContainsFunc(modules, func(m *debug.Module) bool { return m.Path == path })
	}
	return has("gorm.io/plugin/dbresolver") && !has("github.com/yekbar-go/yekbar/gormyekbar")
}
