package database

import (
	"cmp"
	"context"
	"database/sql/driver"
	"fmt"
	"io"
	"log"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

func parseMariaDB(raw string) (*Database, error) {
	u, err := brokerurl.Parse(raw)
	if err != nil {
		return nil, fmt.Errorf("MariaDB: %w", err)
	}
	cfg, err := configMariaDB(u)
	if err != nil {
		return nil, u.Clean(fmt.Errorf("MariaDB %w", err))
	}

	d := &Database{Dialect: sqlstore.MariaDB, kind: "MariaDB", url: u, address: cfg.Addr, user: cfg.User, password: cfg.Passwd}
	cfg.DialFunc = d.dialWithin(cmp.Or(cfg.Timeout, loginPatience))
	connector, err := newConnectorMariaDB(cfg)
	if err != nil {
		return nil, u.Clean(fmt.Errorf("MariaDB %s: %w", u, err))
	}
	d.connector = connector

	d.through = func(dial dialFunc) (driver.Connector, error) {
		c := cfg.Clone()
		c.DialFunc = dial
		return newConnectorMariaDB(c)
	}
	d.lockLimited = func(limit time.Duration) driver.Connector {
		c := cfg.Clone()
		if c.Params == nil {
			c.Params = map[string]string{}
		}
		seconds := strconv.Itoa(max(1, int(limit/time.Second)))
		c.Params["innodb_lock_wait_timeout"], c.Params["lock_wait_timeout"] = seconds, seconds
		if limited, err := newConnectorMariaDB(c); err == nil {
			return limited
		}
		return connector
	}
	return d, nil
}

func configMariaDB(u *brokerurl.URL) (*mysql.Config, error) {
	hosts, path := u.Hosts("3306"), u.Path()
	if len(hosts) != 1 || len(path) != 1 || path[0] == "" {
		return nil, fmt.Errorf("%s: use mysql://USER:PASSWORD@HOST:PORT/DATABASE", u)
	}
	const removed = "strict" // the driver panics at this option
	query := queryWith(u, func(name string) bool { return !isOwnOption(name) && name != removed })
	cfg, err := mysql.ParseDSN("tcp(" + hosts[0] + ")/?" + strings.ReplaceAll(query, "/", "%2F"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", u, err)
	}
	// A setting after the password may be the rest of a password with an &.
	options := optionsOf(u)
	password := slices.IndexFunc(options, func(o option) bool { return o.name == "password" })
	refuse := func(name string) bool {
		_, isSetting := cfg.Params[name]
		follows := password >= 0 && slices.ContainsFunc(options[password:], func(o option) bool { return o.name == name })
		return name == removed || (isSetting && (follows || isMisplaced(name)))
	}
	if err := checkOptions(u, refuse, "tls"); err != nil {
		return nil, err
	}
	secure, err := wantsTLS(u, "tls", []string{"true"}, "allowFallbackToPlaintext")
	if secure {
		cfg.TLS, err = withTLS(u, nil)
	}
	if err != nil {
		return nil, err
	}
	cfg.DBName = path[0]
	// A statement then takes one round trip, instead of three for prepare,
	// execute and close.
	cfg.InterpolateParams = true
	// The driver also returns the errors that it logs.
	cfg.Logger = log.New(io.Discard, "", 0)
	login := func(_ context.Context, c *mysql.Config) (err error) {
		c.User, c.Passwd, err = u.Credentials() // each time, because the password may have changed
		return err
	}
	if err := login(context.Background(), cfg); err != nil {
		return nil, err
	}
	return cfg, cfg.Apply(mysql.BeforeConnect(login))
}
