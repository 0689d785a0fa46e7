package main

import (
	"fmt"
	"runtime/debug"
)

type versionCommand struct{}

// Run prints the version.
func (*versionCommand) Run(p *program) error {
	_, err := fmt.Fprintln(p.stdout, version(debug.ReadBuildInfo()))
	return err
}

// version returns a line about the program, and one about the library in it. They differ
// after go install, which takes the library that the program's go.mod requires.
func version(info *debug.BuildInfo, ok bool) string {
	if !ok {
		return "yekbar (built without module information, commit unknown)"
	}
	return programVersion(info) + "\nlibrary " + libraryVersion(info)
}

func libraryVersion(info *debug.BuildInfo) string {
	for _, m := range info.Deps {
		if m.Path != "github.com/yekbar-go/yekbar" {
			continue
		}
		if m.Replace != nil {
			m = m.Replace
		}
		if m.Version == "" || m.Version == "(devel)" {
			return "(built from a checkout)"
		}
		return m.Version
	}
	return "(version unknown)"
}

// programVersion returns which commit the program was built from. go install puts the
// commit into the module's version. go build in a checkout records it as a build
// setting, unless -buildvcs=false is given.
func programVersion(info *debug.BuildInfo) string {
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	switch commit := settings["vcs.revision"]; {
	case commit != "" && settings["vcs.modified"] == "true":
		return "yekbar (built from a checkout, commit " + commit + " with changes)"
	case commit != "":
		return "yekbar (built from a checkout, commit " + commit + ")"
	case info.Main.Version == "" || info.Main.Version == "(devel)":
		return "yekbar (built from a checkout, commit unknown; go build -buildvcs=true records it)"
	}
	return "yekbar " + info.Main.Version
}
