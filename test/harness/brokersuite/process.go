package brokersuite

import (
	"strings"

	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// A process is a worker process that a scenario started. Its methods end the scenario if
// they fail.
type process struct {
	*subprocess.Process
	s *scenario
}

// start starts a worker process. The scenario provides the fields of c that are empty.
func (s *scenario) start(c workerConfig) *process {
	s.t.Helper()
	c.Store = s.store.Name
	if c.Source == "" {
		c.Source = s.sub.SourceURL
	}
	if c.Database == "" {
		c.Database = s.database
	}
	if c.Mode == normal {
		c.Mode = s.twin
	}
	return &process{subprocess.Start(s.t, workerRole, c), s}
}

// waitFor waits until the process prints one of the lines.
func (p *process) waitFor(wanted ...string) {
	_, err := p.WaitLine(p.s.patience(), wanted...)
	p.s.check(err)
}

// goOn lets a waiting handler or acknowledgement continue.
func (p *process) goOn() { p.Send("go on") }

// kill ends the process with SIGKILL.
func (p *process) kill() { p.s.check(p.Kill()) }

// terminate ends the process with SIGTERM.
func (p *process) terminate() { p.s.check(p.Terminate()) }

// ids returns the message IDs of the lines that begin with a word, such as "applied".
func (p *process) ids(word string) (ids []string) {
	for _, line := range p.Lines() {
		if f := strings.Fields(line); len(f) > 1 && f[0] == word {
			ids = append(ids, f[1])
		}
	}
	return ids
}

// waitAcknowledged waits until the process has acknowledged n messages.
func (p *process) waitAcknowledged(n int) {
	p.s.eventually(func() error { return atLeast(n, len(p.ids("acknowledged")), "messages are acknowledged") })
}
