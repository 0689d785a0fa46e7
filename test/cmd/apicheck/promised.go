package main

import (
	_ "embed"
	"path"
	"slices"
	"strings"
)

//go:embed promised.txt
var promisedNames string

// A symbol is a name that a package declares.
type symbol struct {
	folder string // below the module; "." for the root package
	name   string
}

// promises has the promised symbols, each with those of its members that are not promised.
type promises map[symbol][]string

// parsePromises reads a list in the form of promised.txt.
func parsePromises(list string) promises {
	p := promises{}
	for line := range strings.Lines(list) {
		declared, free, _ := strings.Cut(strings.TrimSpace(line), ":")
		if folder, name, ok := strings.Cut(declared, " "); ok && folder != "#" {
			p[symbol{folder, name}] = strings.Fields(free)
		}
	}
	return p
}

// brokenBy returns the names by which an upgrade step can name a change, such as
// worker.Config.Order. It returns none if the change breaks no promise.
func (p promises) brokenBy(c change, module string) []string {
	switch {
	case c.name == "":
		return p.inPackage(c.folder, module)
	case c.promotedTo != "":
		return p.promoted(c, module)
	case strings.HasPrefix(c.what, "no longer implements "):
		// The method that causes this has a change of its own, which is judged.
		return nil
	case !p.has(c.symbol, c.member):
		return nil
	}
	return []string{c.qualified(module, c.member)}
}

func (p promises) has(s symbol, member string) bool {
	free, promised := p[s]
	return promised && !slices.Contains(free, member)
}

// inPackage returns a package's name if the package has a promised symbol.
func (p promises) inPackage(folder, module string) []string {
	for s := range p {
		if s.folder == folder {
			return []string{path.Base(path.Join(module, folder))}
		}
	}
	return nil
}

// promoted judges the loss of a method that a type got by embedding. apidiff doesn't tell that
// type's package, so all promised types of its name count.
func (p promises) promoted(c change, module string) (names []string) {
	for s := range p {
		if s.name != c.promotedTo {
			continue
		}
		if !p.has(s, c.member) {
			return nil
		}
		names = append(names, s.qualified(module, c.member))
	}
	slices.Sort(names)
	return names
}

// qualified returns the name of the symbol, or of a member, as users write it.
func (s symbol) qualified(module, member string) string {
	name := path.Base(path.Join(module, s.folder)) + "." + s.name
	if member == "" {
		return name
	}
	return name + "." + member
}
