package servers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Redis and Valkey run with an append-only file.
const (
	KindRedis  Kind = "Redis"
	KindValkey Kind = "Valkey"
)

// oldestRedis is the oldest major version that the tests support.
const oldestRedis = 6

var redisVersion = regexp.MustCompile(` v=([0-9]+)\.`)

func specRedis(kind Kind, variable string) spec {
	return spec{
		kind: kind, variable: variable, example: "redis://127.0.0.1:6379",
		installed: func() error { _, err := findRedis(kind, ""); return err },
		plan: func(_ context.Context, _ *folder, dir string, o Options) (plan, error) {
			return planRedis(kind, dir, o)
		},
	}
}

// findRedis returns the program of KindRedis or KindValkey.
func findRedis(kind Kind, version string) (string, error) {
	return locate(kind, version, func(prefix string) (string, error) { return redisIn(prefix, kind) })
}

func redisIn(prefix string, kind Kind) (string, error) {
	name := strings.ToLower(string(kind)) + "-server"
	missing := &MissingError{Kind: kind, What: "no program " + name + " in PATH"}
	if kind == KindRedis {
		missing.Package = name
	}
	if prefix != "" {
		name = filepath.Join(prefix, "bin", name)
	}
	// Call it by its own name. All programs of Redis may be links to one file,
	// which behaves as it is called.
	program, err := exec.LookPath(name)
	if err != nil {
		return "", missing
	}
	if err := checkMajor(program, redisVersion, oldestRedis, missing); err != nil {
		return "", err
	}
	return program, nil
}

func planRedis(kind Kind, dir string, o Options) (plan, error) {
	if o.Language != "" {
		return plan{}, errors.New("servers: Redis has messages in English only, so leave Options.Language empty")
	}
	program, err := findRedis(kind, o.Version)
	if err != nil {
		return plan{}, err
	}
	port, err := FreePort()
	if err != nil {
		return plan{}, err
	}
	// It runs as the user of this process, even as root.
	who := account{}
	home := filepath.Join(dir, "data")
	if err := who.mkdir(home); err != nil {
		return plan{}, err
	}
	settings := map[string]string{
		"bind":        "127.0.0.1",
		"port":        strconv.Itoa(port),
		"dir":         home,
		"save":        `""`,
		"appendonly":  "yes",
		"appendfsync": "no",
		// This is the smallest value that Redis accepts. It makes the largest
		// message a small one.
		"proto-max-bulk-len": "1mb",
	}
	if o.Fsync {
		settings["appendfsync"] = "always"
	}
	maps.Copy(settings, o.Settings)
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&text, "%s %s\n", name, settings[name])
	}
	config := filepath.Join(home, "redis.conf")
	if err := who.writeFile(config, text.String()); err != nil {
		return plan{}, err
	}
	p := plan{
		account: who, program: program, args: []string{config},
		url:         fmt.Sprintf("redis://127.0.0.1:%d", port),
		stop:        []stopStep{{syscall.SIGTERM, 10 * time.Second}},
		parentDeath: killSignal,
	}
	p.ready = func(ctx context.Context) error { return pingRedis(ctx, p.url) }
	return p, nil
}

func pingRedis(ctx context.Context, url string) error {
	o, err := redis.ParseURL(url)
	if err != nil {
		return err
	}
	o.MaxRetries, o.DialTimeout = -1, 2*time.Second
	client := redis.NewClient(o)
	return errors.Join(client.Ping(ctx).Err(), client.Close())
}

// Redis returns the URL of the shared server. Name keys with UniqueName, because
// all tests share them.
func Redis(t testing.TB) string {
	t.Helper()
	return sharedFor(t, KindRedis)
}

// StartRedis starts a server for this test only. With Options.Fsync it syncs each
// write (appendfsync always). Otherwise the kernel decides when to write to disk
// (appendfsync no). It never uses "everysec": with that, Redis answers some writes
// before they would survive a kill.
func StartRedis(t testing.TB, o Options) *Server {
	t.Helper()
	return startFor(t, KindRedis, o)
}

// Valkey is like Redis, for the shared Valkey server.
func Valkey(t testing.TB) string {
	t.Helper()
	return sharedFor(t, KindValkey)
}
