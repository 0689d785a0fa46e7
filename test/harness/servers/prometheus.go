package servers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// kindPrometheus is not among Kinds, because tests share no such server.
const kindPrometheus Kind = "Prometheus"

// StartPrometheus starts a Prometheus for this test only. config is the text of its
// prometheus.yml.
func StartPrometheus(t testing.TB, config string) *Server {
	t.Helper()
	program := prometheusProgram(t)
	s := startPlannedFor(t, kindPrometheus, func(_ context.Context, _ *folder, dir string) (plan, error) {
		port, err := FreePort()
		address := fmt.Sprintf("127.0.0.1:%d", port)
		return plan{
			program: program, url: "http://" + address,
			args: []string{"--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address=" + address},
			stop: []stopStep{{syscall.SIGTERM, 20 * time.Second}}, parentDeath: killSignal,
			ready: func(context.Context) error {
				response, err := (&http.Client{Timeout: 5 * time.Second}).Get("http://" + address + "/-/ready")
				if err != nil {
					return err
				}
				defer response.Body.Close()
				if response.StatusCode != http.StatusOK {
					return errors.New(response.Status)
				}
				return nil
			},
		}, errors.Join(err, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600))
	})
	return s
}

// Promtool returns the path of the program that tests alert rules. The package of conda-forge
// lacks it, so it must be installed.
func Promtool(t testing.TB) string {
	t.Helper()
	program, ok := find("promtool")
	if !ok {
		need(t, &MissingError{Kind: kindPrometheus, What: "no program promtool in PATH", Package: "prometheus"})
	}
	return program
}

// prometheusProgram returns the installed Prometheus, or else installs it from conda-forge.
func prometheusProgram(t testing.TB) string {
	t.Helper()
	if program, ok := find("prometheus"); ok {
		return program
	}

	prefix, err := condaPrefix(kindPrometheus, Newest)
	if missing, ok := errors.AsType[*MissingError](err); ok {
		err = &MissingError{Kind: kindPrometheus, What: "no program prometheus in PATH, and " + missing.What, Package: "prometheus"}
	}
	need(t, err)
	return filepath.Join(prefix, "bin", "prometheus")
}
