package manual

import (
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Output collects text from several goroutines.
type Output struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write adds text.
func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

// String returns the text so far.
func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// Logger returns a logger that writes to o in the format of slog.Default, which a reader's program
// uses. Parallel tests can't share the default logger itself.
func (o *Output) Logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(defaultFormat{o}, nil))
}

// defaultFormat rewrites the lines of a TextHandler. They differ only in time, level and message.
type defaultFormat struct{ to *Output }

var textRecord = regexp.MustCompile(`(?s)^time=\S+ level=(\S+) msg=("(?:[^"\\]|\\.)*"|\S+)(.*)`)

func (f defaultFormat) Write(line []byte) (int, error) {
	parts := textRecord.FindStringSubmatch(string(line))
	message := parts[2]
	if unquoted, err := strconv.Unquote(message); err == nil {
		message = unquoted
	}

	now := time.Now().UTC().Format("2006/01/02 15:04:05")
	_, err := f.to.Write([]byte(now + " " + parts[1] + " " + message + parts[3]))
	return len(line), err
}
