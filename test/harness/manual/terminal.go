package manual

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A Terminal runs commands in a shell. The reader's name is "oncall", and the time zone is UTC.
type Terminal struct {
	// Dir is the working folder. At first it is an empty one.
	Dir string

	t       testing.TB
	env     []string
	exports string   // the commands "export" so far, which run again before each command
	toReal  []string // pairs for strings.NewReplacer
	toShown []string
}

// NewTerminal returns a terminal for a test that reads its page itself. A Page has its own terminal.
func NewTerminal(t testing.TB) *Terminal {
	term := &Terminal{t: t, Dir: t.TempDir()}
	term.env = []string{"TZ=UTC", "YEKBAR_BY=oncall", "no_proxy=127.0.0.1," + os.Getenv("no_proxy")}

	// A developer's own variables must not lead a page's commands to a real server.
	term.exports = "unset YEKBAR_DATABASE YEKBAR_BROKER YEKBAR_SCHEMA YEKBAR_PREFIX DATABASE_URL\n"
	return term
}

// Setenv sets a variable for all further commands.
func (term *Terminal) Setenv(name, value string) {
	term.exports += "export " + name + "=" + quoted(value) + "\n"
}

// AddToPath lets further commands call a program by its name.
func (term *Terminal) AddToPath(program string) {
	term.exports += "export PATH=" + quoted(filepath.Dir(program)) + `:"$PATH"` + "\n"
}

// Replace says that a text of the page stands for another one in this run, such as a port for a free
// port. Commands get the actual text. In their output, it counts as the page's text.
func (term *Terminal) Replace(shown, actual string) {
	term.toReal = append(term.toReal, shown, actual)
	term.toShown = append(term.toShown, actual, shown)
}

// Must runs a command that the page doesn't show, and returns its output. The command must succeed.
func (term *Terminal) Must(command string) string {
	term.t.Helper()
	printed, err := term.Try(command)
	if err != nil {
		term.t.Fatalf("%s: %v\n%s", command, err, printed)
	}
	return printed
}

// Try runs a command, and returns what it has printed to both outputs.
func (term *Terminal) Try(command string) (string, error) {
	ctx, cancel := context.WithTimeout(term.t.Context(), 10*time.Minute) // it may compile
	defer cancel()

	printed, err := term.shell(ctx, command).CombinedOutput()
	if strings.HasPrefix(command, "export ") {
		term.exports += strings.NewReplacer(term.toReal...).Replace(command) + "\n"
	}
	return string(printed), err
}

// shell prepares a command in a process group of its own, so that a signal reaches all its processes.
func (term *Terminal) shell(ctx context.Context, command string) *exec.Cmd {
	c := exec.CommandContext(ctx, "sh", "-ec", term.exports+strings.NewReplacer(term.toReal...).Replace(command))
	c.Dir = term.Dir
	c.Env = append(c.Environ(), term.env...)
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	return c
}

// asShown returns output as a page shows it. There, every process is called shop-1.
func (term *Terminal) asShown(printed string) string {
	printed = strings.NewReplacer(term.toShown...).Replace(printed)
	host, err := os.Hostname()
	if err != nil {
		return printed
	}
	processName := regexp.MustCompile(`\b` + regexp.QuoteMeta(host) + `/\d+`)
	return processName.ReplaceAllString(printed, "shop-1")
}

func quoted(text string) string {
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
