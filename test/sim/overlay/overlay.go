// Package overlay changes source files for one build, through go's flag -overlay. The
// files themselves stay as they are.
package overlay

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// An Edit replaces a text that a file has exactly once.
type Edit struct{ File, Old, New string }

// Write writes changed copies of files below root into dir. It returns the value for
// -overlay.
func Write(dir, root string, edits ...Edit) (string, error) {
	copies := map[string]string{}
	for _, e := range edits {
		file, err := filepath.Abs(filepath.Join(root, e.File))
		if err != nil {
			return "", err
		}
		from, known := copies[file]
		if !known {
			from, copies[file] = file, filepath.Join(dir, fmt.Sprintf("%d-%s.txt", len(copies), filepath.Base(file)))
		}
		text, err := os.ReadFile(from)
		if err != nil {
			return "", err
		}
		if n := strings.Count(string(text), e.Old); n != 1 {
			return "", fmt.Errorf("%s has the text %q %d times, want once: adapt the edit to the file", e.File, e.Old, n)
		}
		if err := os.WriteFile(copies[file], []byte(strings.Replace(string(text), e.Old, e.New, 1)), 0o600); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, list, 0o600)
}
