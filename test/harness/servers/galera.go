package servers

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// kindGalera is not among Kinds: its nodes are of KindMariaDB.
const kindGalera Kind = "Galera"

// StartGalera starts a MariaDB Galera cluster of three nodes for this test only. Each node
// can be stopped or killed, and joins the others again when it is restarted.
func StartGalera(t testing.TB, o Options) []*Server {
	t.Helper()
	libraries, _ := filepath.Glob("/usr/lib*/galera*/libgalera_smm.so") // the pattern is valid
	if _, ok := find("rsync"); !ok || libraries == nil {
		need(t, &MissingError{Kind: kindGalera, What: "no libgalera_smm.so, or no rsync", Package: "galera-4 rsync"})
	}
	address := func() string {
		port, err := FreePort()
		need(t, err)
		return fmt.Sprintf("127.0.0.1:%d", port)
	}
	members, name := []string{address(), address(), address()}, UniqueName("yekbar")
	var nodes []*Server
	for i, member := range members {
		node := o
		node.Settings = map[string]string{
			"wsrep-on":                  "ON",
			"wsrep-provider":            libraries[0],
			"wsrep-provider-options":    "gcache.size=32M;gmcast.listen_addr=tcp://" + member + ";ist.recv_addr=" + address(),
			"wsrep-cluster-name":        name,
			"wsrep-cluster-address":     "gcomm://" + strings.Join(members, ","),
			"wsrep-node-name":           fmt.Sprint("node", i+1),
			"wsrep-node-address":        member,
			"wsrep-sst-method":          "rsync",
			"wsrep-sst-receive-address": address(),
			"binlog-format":             "ROW",
			"innodb-autoinc-lock-mode":  "2",
			"innodb-lock-wait-timeout":  "5", // a deadlock with the applier lasts that long; see store/sqlstore/doc.go
		}
		maps.Copy(node.Settings, o.Settings)
		var joining []string
		s := startPlannedFor(t, KindMariaDB, func(ctx context.Context, f *folder, dir string) (plan, error) {
			p, err := planMariaDB(ctx, f, dir, node)
			// A node that joins gets the user from the others, with all data.
			joining = slices.DeleteFunc(slices.Clone(p.args), func(arg string) bool { return strings.HasPrefix(arg, "--init-file") })
			if p.args = append(p.args, "--wsrep-new-cluster"); i > 0 {
				p.args = joining
			}
			p.ready = func(ctx context.Context) error { return galeraSynced(ctx, p.url) }
			return p, err
		})
		s.plan.args = joining
		killWith(t, s)
		nodes = append(nodes, s)
	}
	return nodes
}

func galeraSynced(ctx context.Context, url string) error {
	return withMariaDB(ctx, url, func(db *sql.Conn) error {
		var state string
		err := db.QueryRowContext(ctx, "SHOW STATUS LIKE 'wsrep_local_state_comment'").Scan(new(string), &state)
		if err == nil && state != "Synced" {
			err = errors.New("the node is " + state)
		}
		return err
	})
}
