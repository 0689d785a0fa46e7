package main

import (
	"cmp"
	"path"
	"regexp"
	"strings"
)

// A change is an incompatible change that apidiff has found.
type change struct {
	symbol        // its name is empty if the whole package is gone
	member string // a field or a method, or empty
	what   string // such as "removed"

	promotedTo string // the name of a type that had this method by embedding
}

// parseChange reads a line of apidiff, such as "- ./store/schema.Version: removed", or
// "- Find: removed" for the root package.
func parseChange(line, module string) change {
	object, what, _ := strings.Cut(strings.TrimPrefix(line, "- "), ": ")
	c := change{what: what}
	if importPath, isPackage := strings.CutPrefix(object, "package "); isPackage {
		c.folder = cmp.Or(strings.TrimPrefix(strings.TrimPrefix(importPath, module), "/"), ".")
		return c
	}

	object, methodSet, _ := strings.Cut(object, ", method set of ")
	c.promotedTo = strings.TrimPrefix(methodSet, "*")
	c.symbol, c.member = parseObject(object)
	return c
}

// receiverSyntax matches what surrounds a type's name in a receiver such as (*Consumer[Tx]).
var receiverSyntax = regexp.MustCompile(`[(*)]|\[.*\]`)

// parseObject reads a name such as ./worker.(*Worker).Run.
func parseObject(object string) (s symbol, member string) {
	object = receiverSyntax.ReplaceAllString(object, "")
	s.folder = "."
	if below, ok := strings.CutPrefix(object, "./"); ok {
		parent, last := path.Split(below)
		var pkg string
		pkg, object, _ = strings.Cut(last, ".")
		s.folder = parent + pkg
	}
	s.name, member, _ = strings.Cut(object, ".")
	return s, member
}
