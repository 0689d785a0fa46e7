package servers

import (
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

// poms has a pom.xml for each server that is published as jars. It sets the
// server's version.
//
//go:embed jars
var poms embed.FS

// javaPackages are the packages of Debian and Ubuntu that these servers need.
const javaPackages = "default-jre-headless maven"

// findJava returns the programs java and mvn, or a *MissingError.
func findJava(kind Kind) (java, maven string, err error) {
	java, ok := find("java", "/usr/lib/jvm/*/bin")
	if !ok {
		return "", "", &MissingError{Kind: kind, What: "no java in PATH or /usr/lib/jvm", Package: javaPackages}
	}
	maven, ok = find("mvn")
	if !ok {
		return "", "", &MissingError{Kind: kind, What: "no mvn in PATH to fetch its jars", Package: javaPackages}
	}
	return java, maven, nil
}

// jars downloads the dependencies in jars/NAME/pom.xml with Maven, again only when
// that file changes. It returns the program java and the class path.
func jars(ctx context.Context, f *folder, name string, kind Kind) (java, classpath string, err error) {
	java, maven, err := findJava(kind)
	if err != nil {
		return "", "", err
	}
	pom, err := poms.ReadFile("jars/" + name + "/pom.xml")
	if err != nil {
		return "", "", err
	}
	sum := sha256.Sum256(pom)
	dir := filepath.Join(f.base, "bin", name+"-"+hex.EncodeToString(sum[:6]))
	unlock, err := lockFile(dir + ".lock")
	if err != nil {
		return "", "", err
	}
	defer unlock()
	classpath = filepath.Join(dir, "*")
	if _, err := os.Stat(dir); err == nil {
		return java, classpath, nil
	} else if !errors.Is(err, fs.ErrNotExist) {
		return "", "", err
	}
	// The folder gets its final name when all files are there. What a killed run has
	// left incomplete is replaced.
	unfinished := dir + ".new"
	if err := os.RemoveAll(unfinished); err != nil {
		return "", "", err
	}
	if err := os.Mkdir(unfinished, 0o755); err != nil {
		return "", "", err
	}
	file := filepath.Join(unfinished, "pom.xml")
	if err := os.WriteFile(file, pom, 0o644); err != nil {
		return "", "", err
	}
	args := []string{"-q", "-B", "-f", file, "dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory=" + unfinished}
	_, err = runBuild(ctx, buildBound, func(ctx context.Context) *exec.Cmd { return exec.CommandContext(ctx, maven, args...) })
	if err != nil {
		return "", "", err
	}
	return java, classpath, os.Rename(unfinished, dir)
}
