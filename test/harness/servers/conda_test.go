package servers

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A script stands in for micromamba. The other tests use the real one.
func TestWhereAServerComesFrom(t *testing.T) {
	const (
		works = "#!/bin/sh\nexec /bin/mkdir \"$5\"\n"
		fails = "#!/bin/sh\necho no such package; exit 1\n"
	)
	for name, c := range map[string]struct {
		micromamba, variable, option string
		absent, required             bool
		want                         string // the version, "installed", "skipped" or a part of the error
	}{
		"by default":                        {micromamba: works, want: "installed"},
		"the newest":                        {micromamba: works, variable: Newest, want: "9"},
		"the oldest":                        {micromamba: works, variable: Oldest, want: "1.0"},
		"the test's own version":            {micromamba: works, variable: Oldest, option: "8.4", want: "8.4"},
		"not installed":                     {micromamba: works, absent: true, want: "9"},
		"no micromamba":                     {variable: Newest, required: true, want: "installed"},
		"no micromamba, not installed":      {variable: Newest, absent: true, required: true, want: "skipped"},
		"no micromamba for a version":       {option: Newest, want: "skipped"},
		"the installation fails":            {micromamba: fails, variable: Newest, want: "installed"},
		"a required installation fails":     {micromamba: fails, variable: Newest, required: true, want: "no such package"},
		"a wrong value in the variable":     {micromamba: works, variable: "latest", want: "use newest or oldest"},
		"the installation fails, no others": {micromamba: fails, absent: true, want: "skipped"},
	} {
		t.Run(name, func(t *testing.T) {
			path, build, before := t.TempDir(), UniqueName("server"), condaBuilds[KindValkey]
			condaBuilds[KindValkey] = condaBuild{build, "1.0", "9"}
			t.Cleanup(func() {
				condaBuilds[KindValkey] = before
				f, err := openFolder()
				need(t, err)
				left, _ := filepath.Glob(filepath.Join(f.base, "bin", build+"*")) // the pattern is valid
				for _, file := range left {
					need(t, os.RemoveAll(file))
				}
			})
			if c.micromamba != "" {
				need(t, os.WriteFile(filepath.Join(path, "micromamba"), []byte(c.micromamba), 0o755))
			}
			t.Setenv("PATH", path)
			t.Setenv(VersionsVariable, c.variable)
			t.Setenv(RequireVariable, map[bool]string{true: "1"}[c.required])
			got, err := locate(KindValkey, c.option, func(prefix string) (string, error) {
				if prefix == "" && c.absent {
					return "", &MissingError{Kind: KindValkey}
				}
				_, version, _ := strings.Cut(prefix, build+"-")
				return cmp.Or(version, "installed"), nil
			})
			if Skippable(err) {
				got, err = "skipped", nil
			}
			if got != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %q and the error %v, want %q", got, err, c.want)
			}
		})
	}
}

func TestARequiredServerIsNotSkipped(t *testing.T) {
	t.Setenv(RequireVariable, "1")
	for _, err := range []error{&MissingError{Kind: KindRedis, Package: "redis-server"}, &MissingError{Kind: KindNATS}, errors.New("it ended")} {
		if Skippable(err) {
			t.Errorf("tests are skipped after the error %q", err)
		}
	}
}

// The manual names the versions that the tests run.
func TestTheManualNamesTheTestedVersions(t *testing.T) {
	for kind, build := range condaBuilds {
		if kind == kindPrometheus { // users don't need it to run Yekbar
			continue
		}
		name := "docs/brokers/README.md"
		if kind == KindPostgreSQL || kind == KindMySQL {
			name = "docs/reference/databases.md"
		}
		page, err := os.ReadFile("../../../" + name)
		need(t, err)
		_, section, _ := strings.Cut(string(page), "# Supported servers\n")
		section, _, _ = strings.Cut(section, "\n#")
		_, row, _ := strings.Cut(section, "\n| "+string(kind)+" | ")
		tested, _, _ := strings.Cut(row, " |")
		for _, version := range []string{build.oldest, build.newest} {
			if !strings.Contains(" "+tested, " "+version) {
				t.Errorf("%s says under Supported servers that %s is tested in %q, want %s among them", name, kind, tested, version)
			}
		}
	}
}
