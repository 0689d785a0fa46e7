package database

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"modernc.org/sqlite"

	"github.com/yekbar-go/yekbar/store/sqlstore"
)

func parseSQLite(rest string) (*Database, error) {
	path := strings.TrimPrefix(rest, "//")
	switch {
	case path == "":
		return nil, errors.New("sqlite: needs the path of a file, such as sqlite:shop.db")
	case strings.HasPrefix(path, ":memory:"):
		return nil, errors.New("sqlite::memory: can't be shared with another process; use a file, such as sqlite:shop.db")
	case strings.ContainsAny(path, "?#"):
		return nil, fmt.Errorf("sqlite:%s: the path must not contain ? or #; Yekbar sets SQLite's options itself", path)
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("sqlite:%s: %w", path, err)
	}
	// journal_mode(WAL): readers don't wait for a writer. synchronous(FULL):
	// what was committed survives a power cut. _txlock=immediate: a transaction
	// takes the write lock when it begins. If it first read and then wrote,
	// SQLite would refuse the write at once (SQLITE_BUSY) when another
	// transaction wrote in between. SQLite has no queue for the lock: among
	// many writers, one may wait for long.
	dsn := url.URL{Scheme: "file", Path: filepath.ToSlash(path), RawQuery: url.Values{
		"_pragma": {"busy_timeout(30000)", "journal_mode(WAL)", "synchronous(FULL)", "foreign_keys(1)"},
		"_txlock": {"immediate"},
	}.Encode()}
	connector, err := sqlite.NewConnector(dsn.String())
	if err != nil {
		return nil, fmt.Errorf("sqlite:%s: %w", path, err)
	}
	return &Database{Dialect: sqlstore.SQLite, File: path, kind: "SQLite", connector: connector}, nil
}
