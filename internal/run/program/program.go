// Package program tells the programs apart that share a database.
package program

import (
	"runtime/debug"
	"sync"
)

// Main returns the main package of this build, or "" if that doesn't tell programs apart.
var Main = sync.OnceValue(func() string {
	const fromFiles = "command-line-arguments" // the path of every program after go build main.go

	build, ok := debug.ReadBuildInfo()
	if !ok || build.Path == fromFiles {
		return ""
	}
	return build.Path
})
