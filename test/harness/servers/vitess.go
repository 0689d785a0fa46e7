package servers

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// kindVitess is not among Kinds, because only long tests may build it.
const kindVitess Kind = "Vitess"

// A Keyspace is a database of Vitess.
type Keyspace struct {
	Name    string
	Shards  []string // such as "-80" and "80-", or "0" in an unsharded keyspace
	VSchema string   // JSON; "" for an unsharded keyspace
}

// A Vitess is the program vtcombo, which has a vtgate and the tablets of all shards.
type Vitess struct {
	*Server
	// MySQL has a database for each shard.
	MySQL *Server

	statusPort int
}

// StartVitess starts Vitess for this test only, and makes it a long test. The first call builds
// vtcombo, which takes minutes. Options.Settings are its flags.
func StartVitess(t testing.TB, o Options, keyspaces ...Keyspace) *Vitess {
	t.Helper()
	Long(t)
	v := &Vitess{MySQL: StartMySQL(t, Options{Version: "8.4", Fsync: o.Fsync, Steady: o.Steady, Settings: map[string]string{
		"log-bin": "binlog", "sync-binlog": "0", "gtid-mode": "ON", "enforce-gtid-consistency": "ON", "max-connections": "900",
	}})}
	killWith(t, v.MySQL)
	v.Server = startPlannedFor(t, kindVitess, func(ctx context.Context, f *folder, dir string) (plan, error) {
		return v.newPlan(ctx, f, dir, o, keyspaces)
	})
	return v
}

// Target returns the URL of a keyspace, or of a shard as in "shop:-80".
func (v *Vitess) Target(target string) string { return v.URL() + target }

// Behind returns the URL of a shard's database in MySQL. Its statements bypass Vitess.
func (v *Vitess) Behind(target string) string {
	return strings.TrimSuffix(v.MySQL.URL(), "yekbar") + shardDatabase(target)
}

// Calls returns how many calls vtgate has made to the tablet of each shard, such as "shop:-80".
func (v *Vitess) Calls(t testing.TB) map[string]int {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/debug/vars", v.statusPort), nil)
	need(t, err)
	answer, err := (&http.Client{Timeout: databaseBound}).Do(request)
	need(t, err)
	defer answer.Body.Close()
	var status struct {
		VttabletCall struct {
			Histograms map[string]struct{ Count int }
		} // by OPERATION.KEYSPACE.SHARD.TYPE
	}
	need(t, json.NewDecoder(answer.Body).Decode(&status))
	calls := map[string]int{}
	for name, h := range status.VttabletCall.Histograms {
		calls[strings.Join(strings.Split(name, ".")[1:3], ":")] += h.Count
	}
	return calls
}

func shardDatabase(target string) string {
	keyspace, shard, _ := strings.Cut(target, ":")
	return "vt_" + keyspace + "_" + cmp.Or(shard, "0")
}

func (v *Vitess) newPlan(ctx context.Context, f *folder, dir string, o Options, keyspaces []Keyspace) (plan, error) {
	program, err := buildVitess(f)
	if err != nil {
		return plan{}, err
	}
	who, err := unprivileged("mysql")
	if err != nil {
		return plan{}, err
	}
	mysql, err := parseURL(v.MySQL.URL(), "mysql")
	if err != nil {
		return plan{}, err
	}
	password, _ := mysql.User.Password()
	home := filepath.Join(dir, "data")
	credentials := filepath.Join(home, "credentials.json")
	port, portErr := FreePort()
	statusPort, statusErr := FreePort()
	v.statusPort = statusPort
	errs := []error{
		portErr, statusErr, who.mkdir(home), who.mkdir(filepath.Join(home, "tmp")),
		who.writeFile(credentials, fmt.Sprintf(`{%q: [%q]}`, superuser, password)),
	}
	var topology, targets []string
	for _, k := range keyspaces {
		shards := ""
		for _, shard := range k.Shards {
			shards, targets = shards+fmt.Sprintf("shards:{name:%q} ", shard), append(targets, k.Name+":"+shard)
		}
		topology = append(topology, fmt.Sprintf("keyspaces:{name:%q %s replica_count:1 rdonly_count:-1}", k.Name, shards)) // only primaries
		if k.VSchema != "" {
			errs = append(errs, who.mkdir(filepath.Join(home, k.Name)), who.writeFile(filepath.Join(home, k.Name, "vschema.json"), k.VSchema))
		}
	}
	for _, target := range targets {
		errs = append(errs, executeMySQL(ctx, v.MySQL.URL(), "CREATE DATABASE `"+shardDatabase(target)+"`"))
	}
	flags := map[string]string{
		"bind-address": "127.0.0.1", "grpc-bind-address": "127.0.0.1", "mysql-server-bind-address": "127.0.0.1", "tablet-hostname": "127.0.0.1",
		"port": strconv.Itoa(statusPort), "mysql-server-port": strconv.Itoa(port), "mysql-auth-server-impl": "none",
		"db-host": mysql.Hostname(), "db-port": mysql.Port(), "db-credentials-file": credentials,
		"db-app-user": superuser, "db-dba-user": superuser, "db-allprivs-user": superuser, "db-filtered-user": superuser,
		"proto-topo": strings.Join(topology, " "), "schema-dir": home,
		"tablet-types-to-wait": "PRIMARY",
	}
	maps.Copy(flags, o.Settings)
	p := plan{
		account: who, program: program, env: []string{"VTDATAROOT=" + home},
		url:         (&url.URL{Scheme: "mysql", User: mysql.User, Host: fmt.Sprintf("127.0.0.1:%d", port), Path: "/"}).String(),
		stop:        []stopStep{{syscall.SIGKILL, 10 * time.Second}}, // it has no data of its own
		parentDeath: killSignal,
	}
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		p.args = append(p.args, "--"+name+"="+flags[name])
	}
	p.ready = func(ctx context.Context) (err error) {
		for _, target := range targets {
			err = errors.Join(err, executeMySQL(ctx, p.url+target, "SELECT 1"))
		}
		return err
	}
	return p, errors.Join(errs...)
}

func executeMySQL(ctx context.Context, url, statement string) error {
	return withMariaDB(ctx, url, func(db *sql.Conn) error {
		_, err := db.ExecContext(ctx, statement)
		return err
	})
}

// vitessModule requires Vitess and nothing of ours. Under testdata, neither make pin nor the
// linters download it.
const vitessModule = "test/harness/servers/testdata/vtcombo"

// buildVitess builds vtcombo, once for each go.mod, and returns the program.
func buildVitess(f *folder) (string, error) {
	root, err := repository()
	if err != nil {
		return "", err
	}
	required, err := os.ReadFile(filepath.Join(root, vitessModule, "go.mod"))
	if err != nil {
		return "", err
	}
	program := filepath.Join(f.base, "bin", fmt.Sprintf("vtcombo-%.4x", sha256.Sum256(required)))
	unlock, err := lockFile(program + ".lock")
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	fmt.Fprintln(os.Stderr, "services: building vtcombo from its Go module, which takes minutes")
	cmd := exec.Command("go", "build", "-trimpath", "-o", program+".new", "vitess.io/vitess/go/cmd/vtcombo")
	cmd.Dir, cmd.Env = filepath.Join(root, vitessModule), append(os.Environ(), "GOWORK=off", "CGO_ENABLED=0")
	if err := finish(cmd, buildBound); err != nil {
		return "", err
	}
	return program, os.Rename(program+".new", program)
}
