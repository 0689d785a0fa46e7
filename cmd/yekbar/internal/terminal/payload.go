package terminal

import (
	"encoding/hex"
	"errors"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// textShown and hexShown are how many bytes of a payload are printed.
const (
	textShown = 4096
	hexShown  = 512
)

// writeFile writes content to the file that a flag names. The file must not exist yet.
// The file "-" is Out; then done is true, and nothing else must be printed.
func (p *Printer) writeFile(flag, file string, content []byte) (done bool, err error) {
	switch file {
	case "":
		return false, nil
	case "-":
		out := p.Out
		if Columns(out) == 0 { // a file or a program gets the bytes unchanged
			out = Raw(out)
		}
		_, err := out.Write(content)
		return true, err
	}
	// The content may be confidential: only its owner may read the file.
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return false, operate.Refused("%s: %v", flag, err)
	}
	_, err = f.Write(content)
	return false, errors.Join(err, f.Close())
}

// payload prints content, as text or in hex. If it was written to a file, payload
// prints only the file's name. flag is the one that shows all of a long content.
func (p *Printer) payload(name string, content []byte, file, flag string) {
	size := words.Plural(len(content), "byte", "bytes")
	shown := content
	switch {
	case file != "":
		p.field(name, size+", written to "+words.Safe(file))
	case len(content) == 0:
		p.field(name, "empty")
	case isText(content):
		shown = content[:min(len(content), textShown)]
		for !utf8.Valid(shown) {
			shown = shown[:len(shown)-1]
		}
		p.field(name, size+", text:\n\n"+strings.TrimSuffix(string(shown), "\n"))
	default:
		shown = content[:min(len(content), hexShown)]
		p.field(name, size+", not text:\n\n"+strings.TrimSuffix(hex.Dump(shown), "\n"))
	}
	if left := len(content) - len(shown); left > 0 {
		p.Say("… and %s more; to see all, use %s", words.Plural(left, "byte", "bytes"), flag)
	}
}

// isText reports whether p is text that can be printed without escapes.
func isText(p []byte) bool {
	if !utf8.Valid(p) {
		return false
	}
	for i, r := range string(p) {
		switch {
		case words.Printable(r), r == '\n', r == '\t':
		case r == '\r' && i+1 < len(p) && p[i+1] == '\n':
		default:
			return false
		}
	}
	return true
}
