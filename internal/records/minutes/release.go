package minutes

import (
	"cmp"
	"runtime/debug"
	"strings"
	"sync"
)

// maxName is the longest name of a release or a host in a row, in bytes.
const maxName = 128

func shortened(name string) string {
	return strings.ToValidUTF8(name[:min(len(name), maxName)], "")
}

// Release returns the name of this program's release: the configured one, that of its build, or "".
func Release(configured string) string { return shortened(cmp.Or(configured, builtRelease())) }

var builtRelease = sync.OnceValue(func() string {
	info, _ := debug.ReadBuildInfo()
	return releaseOf(info)
})

// releaseOf returns the program's version if it is a tag, otherwise its commit, otherwise "".
func releaseOf(info *debug.BuildInfo) string {
	if info == nil {
		return ""
	}
	version, commit := strings.TrimPrefix(info.Main.Version, "(devel)"), ""
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			commit = s.Value[:min(len(s.Value), 12)]
		}
	}
	// Without a tag, go build makes a long version that ends with the commit.
	if version == "" || (commit != "" && strings.Contains(version, commit)) {
		return commit
	}
	return version
}
