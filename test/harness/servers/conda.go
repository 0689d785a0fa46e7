package servers

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// VersionsVariable names the environment variable that chooses the versions of the
// servers: Newest or Oldest. Without it, installed servers come first.
const VersionsVariable = "YEKBAR_TEST_VERSIONS"

// Values of VersionsVariable and of Options.Version.
const (
	Newest = "newest"
	Oldest = "oldest"
)

// A condaBuild has the name of a package, and two of its versions.
type condaBuild struct{ name, oldest, newest string }

// condaBuilds has the servers that come from conda-forge. docs/reference/databases.md and
// docs/brokers/README.md list these versions as tested.
var condaBuilds = map[Kind]condaBuild{
	KindPostgreSQL: {"postgresql", "13", "18"},
	KindMySQL:      {"mysql-server", "8.0.19", "9"},
	KindRabbitMQ:   {"rabbitmq-server", "3.10.5", "4.2"},
	KindRedis:      {"redis-server", "6.2.5", "8"},
	KindValkey:     {"valkey-server", "9.0", "9"},
	kindPrometheus: {"prometheus", "2.34", "2.34"},
}

// condaBound is how long it may take to download and install one server.
const condaBound = 10 * time.Minute

// locate finds a server. look gets the folder of a conda environment, or "" to look
// among the installed programs.
//
// version is that of Options. If it is empty, any version will do: the one of
// VersionsVariable comes first, then an installed one, then the newest.
func locate[T any](kind Kind, version string, look func(prefix string) (T, error)) (found T, err error) {
	preferred := os.Getenv(VersionsVariable)
	if preferred != "" && preferred != Newest && preferred != Oldest {
		return found, fmt.Errorf("%s is %q; use %s or %s, or leave it empty", VersionsVariable, preferred, Newest, Oldest)
	}
	var missing *MissingError
	if version == "" && preferred == "" {
		// As root, the services program installs Debian's package.
		if found, err = look(""); !errors.As(err, &missing) || missing.Package != "" && os.Geteuid() == 0 {
			return found, err
		}
	}
	prefix, err := condaPrefix(kind, cmp.Or(version, preferred, Newest))
	switch {
	case err == nil:
		return look(prefix)
	case version == "" && errors.As(err, &missing):
		return look("")
	}
	return found, err
}

// condaPrefixes has the result of each installation, so that a failed one isn't repeated.
var condaPrefixes sync.Map

// condaPrefix installs a server from conda-forge, once, and returns its folder. It returns
// a *MissingError without micromamba, and if the installation fails and isn't Required.
func condaPrefix(kind Kind, version string) (string, error) {
	build := condaBuilds[kind]
	spec := build.name + "=" + cmp.Or(map[string]string{Oldest: build.oldest, Newest: build.newest}[version], version)
	micromamba, err := exec.LookPath("micromamba")
	if err != nil {
		return "", &MissingError{Kind: kind, What: "no micromamba in PATH to install " + spec}
	}
	install, _ := condaPrefixes.LoadOrStore(spec, sync.OnceValues(func() (string, error) {
		prefix, err := condaInstall(micromamba, spec)
		if err != nil && !Required() {
			fmt.Fprintf(os.Stderr, "services: NOT TESTED: %s can't be installed: %v\n", spec, err)
			return "", &MissingError{Kind: kind, What: "micromamba can't install " + spec}
		}
		return prefix, err
	}))
	return install.(func() (string, error))()
}

func condaInstall(micromamba, spec string) (string, error) {
	f, err := openFolder()
	if err != nil {
		return "", err
	}
	// An environment can't be renamed, so a file says that it is complete.
	prefix := filepath.Join(f.base, "bin", strings.Replace(spec, "=", "-", 1))
	complete := filepath.Join(prefix, "complete")
	unlock, err := lockFile(prefix + ".lock")
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(complete); err == nil {
		return prefix, nil
	}
	if err := os.RemoveAll(prefix); err != nil {
		return "", err
	}
	fmt.Fprintf(os.Stderr, "services: installing %s from conda-forge\n", spec)
	cmd := exec.Command(micromamba, "create", "--yes", "--quiet", "--prefix", prefix, "--override-channels", "--channel", "conda-forge", spec)
	if err := finish(cmd, condaBound); err != nil {
		return "", err
	}
	return prefix, os.WriteFile(complete, nil, 0o644)
}

// findIn looks for a program in a conda environment. Without one, it is the same as find.
func findIn(prefix, name string, folders ...string) (string, bool) {
	if prefix == "" {
		return find(name, folders...)
	}
	path, err := exec.LookPath(filepath.Join(prefix, "bin", name))
	return path, err == nil
}
