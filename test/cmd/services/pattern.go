package main

import (
	"path"
	"regexp"
	"strings"
)

// unmatched returns the alternatives of -run, and the folders, that match none of the tests
// that ended. go test passes in that case, so a renamed test would stop running unnoticed.
func unmatched(c goTest, ended map[testID]string) (patterns []string) {
	want := func(pattern string, match func(testID) bool) {
		for id := range ended {
			if id.Test != "" && match(id) {
				return
			}
		}
		patterns = append(patterns, pattern)
	}
	if c.pattern() != "" {
		for _, alternative := range splitOutside(c.pattern(), '|') {
			want(alternative, func(id testID) bool { return matches(alternative, id.Test) })
		}
		return patterns
	}
	for _, pattern := range c.packages {
		if folder := path.Clean(strings.TrimSuffix(pattern, "...")); strings.HasPrefix(pattern, "./") && folder != "." {
			want(pattern, func(id testID) bool { return strings.Contains(id.Package+"/", "/"+folder+"/") })
		}
	}
	return patterns
}

// matches reports whether each level of a pattern matches that level of a test's name.
func matches(pattern, test string) bool {
	names := strings.Split(test, "/")
	for i, level := range splitOutside(strings.ReplaceAll(pattern, " ", "_"), '/') {
		if i >= len(names) {
			return false
		}
		if ok, err := regexp.MatchString(level, names[i]); err != nil || !ok {
			return false
		}
	}
	return true
}

// splitOutside splits a regular expression at the separators outside of brackets.
func splitOutside(pattern string, separator byte) (parts []string) {
	depth, from := 0, 0
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '\\':
			i++
		case c == '(' || c == '[':
			depth++
		case c == ')' || c == ']':
			depth--
		case c == separator && depth == 0:
			parts, from = append(parts, pattern[from:i]), i+1
		}
	}
	return append(parts, pattern[from:])
}
