package main

import (
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersionTellsTheCommit(t *testing.T) {
	t.Parallel()
	const commit = "b5ea70357c0f07fe833a5ae7226013b6a850f5ee"
	build := func(version string, settings ...string) *debug.BuildInfo {
		info := &debug.BuildInfo{Main: debug.Module{Version: version}}
		for _, s := range settings {
			key, value, _ := strings.Cut(s, "=")
			info.Settings = append(info.Settings, debug.BuildSetting{Key: key, Value: value})
		}
		return info
	}
	for _, c := range []struct {
		name string
		info *debug.BuildInfo
		want string
	}{
		{"installed", build("v0.0.0-20261217200631-b5ea70357c0f"), "yekbar v0.0.0-20261217200631-b5ea70357c0f"},
		{"installed by a tag", build("v1.2.3"), "yekbar v1.2.3"},
		{"checkout", build("v0.0.0-20261217200631-b5ea70357c0f", "vcs.revision="+commit, "vcs.modified=false"), "yekbar (built from a checkout, commit " + commit + ")"},
		{"changed checkout", build("(devel)", "vcs.revision="+commit, "vcs.modified=true"), "yekbar (built from a checkout, commit " + commit + " with changes)"},
		{"checkout, not recorded", build("(devel)"), "yekbar (built from a checkout, commit unknown; go build -buildvcs=true records it)"},
	} {
		if got := programVersion(c.info); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
	if got := version(nil, false); !strings.Contains(got, "commit unknown") {
		t.Errorf("without build information: %q", got)
	}
}

func TestVersionTellsTheLibrary(t *testing.T) {
	t.Parallel()
	const path = "github.com/yekbar-go/yekbar"
	for library, want := range map[*debug.Module]string{
		{Path: path, Version: "v0.3.0"}:                                            "v0.3.0",
		{Path: path, Version: "(devel)"}:                                           "(built from a checkout)",
		{Path: path, Version: "v0.3.0", Replace: &debug.Module{Path: "../yekbar"}}: "(built from a checkout)",
		{Path: path + "/store/pgxstore", Version: "v0.3.0"}:                        "(version unknown)",
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: "v0.3.1"}, Deps: []*debug.Module{library}}
		if got := version(info, true); got != "yekbar v0.3.1\nlibrary "+want {
			t.Errorf("with %+v: %q, want the library %s", library, got, want)
		}
	}
}

func TestVersionIsACommandAndAFlag(t *testing.T) {
	t.Parallel()
	command, flag := call(t, nil, "version"), call(t, nil, "--version")
	if command.status != 0 || !strings.HasPrefix(command.stdout, "yekbar ") || command.stdout != flag.stdout || flag.status != 0 {
		t.Errorf("yekbar version: %+v; yekbar --version: %+v", command, flag)
	}
	if help := call(t, nil, "--help"); !strings.Contains(help.stdout, "\n  version ") {
		t.Error("help doesn't list the command version")
	}
}
