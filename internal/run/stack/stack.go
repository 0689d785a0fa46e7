// Package stack finds the place in a user's code at which a goroutine has panicked or hangs.
package stack

import (
	"path"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// A Stack has the calls of a goroutine, the innermost first.
type Stack []call

type call struct {
	function string // with the path of its package
	line     string // the path of its file, a colon and a number
}

// Parse reads a result of debug.Stack. If the goroutine panics or exits, the stack begins
// where it first did, because a deferred function may recover and panic again.
func Parse(text []byte) (s Stack) {
	function := ""
	for line := range strings.SplitSeq(string(text), "\n") {
		switch {
		case strings.HasPrefix(line, "created by "):
			return s
		case !strings.HasPrefix(line, "\t"):
			function = line[:max(0, strings.LastIndexByte(line, '('))]
		case function == "panic" || function == "runtime.Goexit":
			s = nil
		default:
			line, _, _ = strings.Cut(line[1:], " +0x")
			s = append(s, call{function, line})
		}
	}
	return s
}

// OfCallers reads a result of runtime.Callers.
func OfCallers(callers []uintptr) (s Stack) {
	frames := runtime.CallersFrames(callers)
	for f, _ := frames.Next(); f.Function != ""; f, _ = frames.Next() {
		s = append(s, call{f.Function, f.File + ":" + strconv.Itoa(f.Line)})
	}
	return s
}

// String prints the stack as Go does, but without arguments: they can be a message's numbers.
func (s Stack) String() string {
	var b strings.Builder
	for _, c := range s {
		b.WriteString(c.function + "\n\t" + c.line + "\n")
	}
	return b.String()
}

// Place returns the innermost call in the user's code, as "shop.reserve (stock.go:42)". If
// there is none, it takes a library's. It returns "" for an empty stack.
func (s Stack) Place() string {
	if len(s) == 0 {
		return ""
	}
	return slices.MaxFunc(s, func(a, b call) int { return int(a.owner() - b.owner()) }).String()
}

// PanicPlace is Place, followed by the place in a library if the panic was there.
func (s Stack) PanicPlace() string {
	place := s.Place()
	if i := slices.IndexFunc(s, func(c call) bool { return c.owner() >= library }); i >= 0 && s[i].String() != place {
		return place + " in " + s[i].String()
	}
	return place
}

// HandlersPlace is Place for the calls within a store's transaction. It returns "" if none is
// the user's, because the stack may be cut before the handler.
func (s Stack) HandlersPlace() string {
	if i := slices.IndexFunc(s, call.runsTransaction); i >= 0 {
		s = s[:i]
	}
	if !slices.ContainsFunc(s, func(c call) bool { return c.owner() == user }) {
		return ""
	}
	return s.Place()
}

var withoutSigns = strings.NewReplacer("(*", "", ")", "", "[...]", "", "%2e", ".")

func (c call) String() string {
	return withoutSigns.Replace(path.Base(c.function)) + " (" + path.Base(c.line) + ")"
}

// An owner says whose code a call is in. A higher one tells the user more.
type owner int

const (
	standardLibrary owner = iota
	yekbar
	library
	user
)

const yekbarModule = "github.com/yekbar-go/yekbar"

func (c call) owner() owner {
	host, _, hasPath := strings.Cut(c.function, "/")
	switch {
	case c.isIn("main"), c.isIn(yekbarModule + "/examples"), strings.Contains(c.line, "_test.go:"):
		return user
	case c.isIn(yekbarModule):
		return yekbar
	case slices.ContainsFunc(localModules(), c.isIn):
		return user
	case hasPath && strings.Contains(host, "."):
		return library
	}
	return standardLibrary
}

func (c call) runsTransaction() bool {
	return c.isIn(yekbarModule+"/store") && strings.Contains(c.function, ".(*transaction).")
}

func (c call) isIn(module string) bool {
	rest, ok := strings.CutPrefix(c.function, module)
	return ok && strings.IndexAny(rest, "./") == 0
}

// localModules returns the modules that were built from folders, and not downloaded.
var localModules = sync.OnceValue(func() []string {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return nil
	}
	local := []string{build.Main.Path}
	for _, m := range build.Deps {
		if m.Version == "(devel)" || (m.Replace != nil && m.Replace.Version == "(devel)") {
			local = append(local, m.Path)
		}
	}
	return local
})
