package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
)

// maxAnswer is how many bytes of an answer are read. A longer answer means no.
const maxAnswer = 4096

// asker returns a function that asks the person at the terminal a yes-or-no
// question. It returns nil if nobody should be asked: with --yes, and in scripts.
func (p *program) asker(yes bool) func(question string) (bool, error) {
	in, ok := p.stdin.(*os.File)
	if yes || !ok || !term.IsTerminal(int(in.Fd())) || terminal.Columns(p.stderr) == 0 {
		return nil
	}
	return func(question string) (bool, error) {
		if _, err := fmt.Fprint(p.stderr, question, " [y/N] "); err != nil {
			return false, err
		}
		answer, err := bufio.NewReader(io.LimitReader(in, maxAnswer)).ReadString('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return false, fmt.Errorf("read the answer: %w", err)
		}
		switch strings.ToLower(strings.TrimSpace(answer)) {
		case "y", "yes":
			return true, nil
		}
		return false, nil
	}
}
