package servers

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"time"
)

// kindChromium is not among Kinds, because tests share no browser.
const kindChromium Kind = "Chromium"

// ChromiumVariable names the environment variable with the path of Chromium or Chrome. By default
// it is looked for in PATH.
const ChromiumVariable = "YEKBAR_TEST_CHROMIUM"

// FindChromium returns the browser's program, or a *MissingError.
func FindChromium() (string, error) {
	if program := os.Getenv(ChromiumVariable); program != "" {
		return program, nil
	}
	for _, name := range []string{"chromium", "google-chrome"} {
		if program, ok := find(name); ok {
			return program, nil
		}
	}
	// DejaVu has the letters of Persian.
	return "", &MissingError{Kind: kindChromium, What: "no program chromium in PATH, and no " + ChromiumVariable, Package: "chromium fonts-dejavu-core"}
}

// StartChromium starts a Chromium without a window, for this test only. It returns the pipes of the
// DevTools protocol, on which a zero byte ends each message. Package browser speaks it.
func StartChromium(t testing.TB) (commands io.Writer, replies *bufio.Reader) {
	t.Helper()
	itsIn, out, errOut := os.Pipe()
	in, itsOut, errIn := os.Pipe()
	if err := errors.Join(errOut, errIn); err != nil {
		t.Fatal(err)
	}
	defer itsIn.Close()
	defer itsOut.Close()
	t.Cleanup(func() { _, _ = out.Close(), in.Close() })
	replies = bufio.NewReader(in)
	s := startPlannedFor(t, kindChromium, func(_ context.Context, _ *folder, dir string) (plan, error) {
		program, err := FindChromium()
		args := []string{
			"--headless", "--remote-debugging-pipe", "--user-data-dir=" + dir, "--no-startup-window",
			"--disable-gpu", "--no-first-run", "--password-store=basic", "--use-mock-keychain",
			// These keep it from contacting anything but 127.0.0.1. The rule also covers other addresses.
			"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--no-proxy-server",
			"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic",
		}
		if os.Geteuid() == 0 {
			args = append(args, "--no-sandbox") // it refuses to run as root otherwise
		}
		return plan{
			program: program, args: args, files: []*os.File{itsIn, itsOut},
			stop: []stopStep{{syscall.SIGTERM, 10 * time.Second}}, parentDeath: killSignal,
			ready: func(ctx context.Context) error {
				defer context.AfterFunc(ctx, func() { _ = in.SetReadDeadline(time.Now()) })()
				if _, err := io.WriteString(out, `{"id":0,"method":"Browser.getVersion"}`+"\x00"); err != nil {
					return err
				}
				_, err := replies.ReadBytes(0)
				return err
			},
		}, err
	})
	// After SIGTERM, its children would still write to the folder while that is removed.
	killWith(t, s)
	return out, replies
}
