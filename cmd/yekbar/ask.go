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

// decision has the person at the terminal asked before a plan is applied, except with
// --yes and in scripts.
func (p *program) decision(dryRun, yes bool) terminal.Decision {
	d := terminal.Decision{DryRun: dryRun}
	in, ok := p.stdin.(*os.File)
	if !yes && ok && term.IsTerminal(int(in.Fd())) && terminal.Columns(p.stderr) > 0 {
		d.Ask = p.ask
	}
	return d
}

// ask asks a yes-or-no question.
func (p *program) ask(question string) (bool, error) {
	if _, err := fmt.Fprint(p.stderr, question, " [y/N] "); err != nil {
		return false, err
	}
	answer, err := bufio.NewReader(io.LimitReader(p.stdin, maxAnswer)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("read the answer: %w", err)
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes", nil
}
