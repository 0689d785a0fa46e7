package servers

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

// UpgradePostgreSQL stops a server of StartPostgreSQL that has the Oldest version, and runs
// pg_upgrade. It starts the Newest version with the result, at the same URL.
func UpgradePostgreSQL(t testing.TB, old *Server) *Server {
	t.Helper()
	need(t, old.Stop())
	u := databaseURL(t, old.URL())
	password, _ := u.User.Password()
	program, err := findPostgreSQL(Newest)
	need(t, err)
	port, err := FreePort()
	need(t, err)
	sockets, err := os.MkdirTemp("", "pg") //nolint:usetesting // the path of a socket must be short
	need(t, err)
	defer func() { need(t, os.RemoveAll(sockets)) }()

	return startPlannedFor(t, KindPostgreSQL, func(_ context.Context, _ *folder, dir string) (plan, error) {
		p, who, bin := old.plan, old.plan.account, filepath.Dir(program)
		data, work, handed := filepath.Join(dir, "data"), filepath.Join(sockets, "work"), filepath.Join(dir, "password")
		if err := errors.Join(os.Chmod(sockets, 0o711), who.mkdir(data), who.mkdir(work), who.writeFile(handed, password)); err != nil {
			return plan{}, err
		}
		for _, args := range [][]string{
			{"initdb", "--pwfile", handed, "--auth=scram-sha-256", "--locale=C", "--encoding=UTF8", "--no-data-checksums"},
			{"pg_upgrade", "-b", filepath.Dir(p.program), "-d", filepath.Join(old.dir, "data"), "-p", u.Port(), "-P", strconv.Itoa(port)},
		} {
			cmd := who.command(work, filepath.Join(bin, args[0]), append(args[1:], "-D", data, "-U", postgresRole, "--no-sync")...)
			cmd.Env = append(cmd.Env, "PGPASSWORD="+password)
			if err := finish(cmd, initBound); err != nil {
				return plan{}, err
			}
		}
		p.program, p.args = program, append([]string{"-D", data}, p.args[2:]...)
		p.removed = func() error { return removeSharedMemory(data) }
		return p, nil
	})
}
