package brokeradvice

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A Place is where a message shows.
type Place int

const (
	// Refusal is the error with which a start ends.
	Refusal Place = iota
	// Failure is the error with which a running service ends, or is unhealthy.
	Failure
	// Warning is a lasting warning of the worker or the relay. It is in the log and in yekbar doctor.
	Warning
	// Doctor is a failed check of yekbar doctor --broker.
	Doctor
	// Log is a line of the log.
	Log
)

// patience limits each wait.
const patience = 100 * time.Second

// await waits until check returns nil. Its pauses grow, because some checks start a program.
func (s *Site) await(check func() error) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), patience)
	defer cancel()
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, 3*time.Second) {
		err := check()
		if err == nil {
			return
		}
		if !wait.For(ctx, pause) {
			s.Fatal(err)
		}
	}
}

func contains(text, part string) error {
	if !strings.Contains(text, part) {
		return fmt.Errorf("%q is not in:\n%s", part, text)
	}
	return nil
}

// See waits for a message, and sets Site.Message.
func (s *Site) See(in Place, says string) {
	s.Helper()
	switch in {
	case Refusal:
		s.seeRefusal(says)
	case Failure:
		s.find(says, func() string { return fmt.Sprint(s.failure()) })
	case Warning:
		s.See(Log, says)
		s.See(Doctor, says)
	case Doctor:
		s.find(says, s.failedChecks)
	case Log:
		s.Start()
		s.find(says, s.logged)
	}
	s.Log(s.Message)
}

func (s *Site) seeRefusal(says string) {
	s.Stop()
	defer s.Stop()

	err := s.start()
	if err == nil { // some sources refuse with their first Receive
		s.find(says, func() string { return fmt.Sprint(context.Cause(s.service.ctx)) })
		return
	}
	s.Message = err.Error()
	s.Must(contains(s.Message, says))
}

func (s *Site) find(says string, read func() string) {
	s.await(func() error {
		text := read()
		s.Message = linesWith(text, says)
		return contains(text, says)
	})
}

func linesWith(text, part string) string {
	var found strings.Builder
	for line := range strings.Lines(text) {
		if strings.Contains(line, part) {
			found.WriteString(line)
		}
	}
	return found.String()
}

func (s *Site) logged() string { return s.log.String() + linesWith(adapterLog.String(), s.Topic) }

func (s *Site) failure() error {
	if err := context.Cause(s.service.ctx); err != nil {
		return err
	}
	return errors.Join(s.service.worker.Health(), s.service.relay.Health())
}

// failedChecks returns a line for each warning and each problem of yekbar doctor.
func (s *Site) failedChecks() string {
	out, failed := s.command("doctor", "--json", "--broker", s.URL, "--consumer", consumerName).Output()
	var report struct{ Findings doctor.Findings }
	if err := json.Unmarshal(out, &report); err != nil {
		s.Fatal("yekbar doctor: ", errors.Join(failed, err))
	}

	var lines strings.Builder
	for _, f := range report.Findings {
		if f.Level != doctor.OK {
			fmt.Fprintf(&lines, "[%s] %s → %s\n", f.Level, f.Text, f.Mend)
		}
	}
	return lines.String()
}

// awaitCalm waits until the message has ended everywhere, and no problem has taken its place.
func (s *Site) awaitCalm(says string) {
	s.await(func() error {
		status, _ := s.command("status").CombinedOutput() // the text tells more than the exit status
		shown := fmt.Sprintln(s.service.worker.Warnings()) + s.failedChecks() + string(status)

		left := linesWith(shown, "[problem]")
		if says != "" {
			left += linesWith(shown, says)
		}
		if left != "" {
			return fmt.Errorf("after the advice was followed, this is still reported:\n%s", left)
		}
		return s.failure()
	})
}

var shellWord = regexp.MustCompile(`'[^']*'|\S+`)

// Cut returns the words of a command in the message. It is the first group of pattern.
func (s *Site) Cut(pattern string) (words []string) {
	s.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(s.Message)
	if found == nil {
		s.Fatalf("%s is not in: %s", pattern, s.Message)
	}
	for _, word := range shellWord.FindAllString(found[1], -1) {
		words = append(words, strings.Trim(word, "'"))
	}
	return words
}

// Yekbar runs a command on the site's database.
func (s *Site) Yekbar(args ...string) {
	s.Helper()
	if out, err := s.command(args...).CombinedOutput(); err != nil {
		s.Fatalf("yekbar %q: %v\n%s", args, err, out)
	}
}

func (s *Site) command(args ...string) *exec.Cmd {
	return exec.CommandContext(s.Context(), servers.Build(s, "cmd/yekbar"), append(args, "--database", "sqlite:"+s.file)...)
}
