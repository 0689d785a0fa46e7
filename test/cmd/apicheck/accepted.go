package main

import "strings"

// accepted has changes that apidiff calls incompatible although they break no
// program. The key is the beginning of apicheck's line, the value the reason.
var accepted = map[string]string{
	"github.com/yekbar-go/yekbar/store/schema: Version: value changed from ": "it is the version of this release's tables, and grows with each migration",
}

func isAccepted(line string) bool {
	for begin := range accepted {
		if strings.HasPrefix(line, begin) {
			return true
		}
	}
	return false
}
