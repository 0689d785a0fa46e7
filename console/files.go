package console

import (
	"embed"
	"io/fs"
	"strings"
)

//go:embed templates static persian.txt persian_phrases.txt
var files embed.FS

// readFile returns the text of an embedded file. Git on Windows may have given it CRLF, also in a
// user's folder vendor.
func readFile(from fs.FS, name string) string {
	text, _ := fs.ReadFile(from, name) // it is embedded
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}
