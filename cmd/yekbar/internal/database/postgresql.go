package database

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql/driver"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

func parsePostgreSQL(raw string) (*Database, error) {
	u, err := brokerurl.Parse(raw)
	if err != nil {
		return nil, fmt.Errorf("PostgreSQL: %w", err)
	}
	pool, err := configPostgreSQL(u, Pooled)
	if err != nil {
		return nil, u.Clean(fmt.Errorf("PostgreSQL %w", err))
	}
	cfg := pool.ConnConfig
	if cfg.RuntimeParams["application_name"] == "" {
		cfg.RuntimeParams["application_name"] = "yekbar " + strings.ToLower(rand.Text()[:8])
	}
	login := stdlib.OptionBeforeConnect(pool.BeforeConnect)
	d := &Database{
		Dialect: sqlstore.PostgreSQL, kind: "PostgreSQL", session: cfg.RuntimeParams["application_name"], url: u,
		address: addressOf(cfg), user: cfg.User, password: cfg.Password,
		through: func(dial dialFunc) (driver.Connector, error) {
			c := cfg.Copy()
			c.DialFunc = dial
			c.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
			return stdlib.GetConnector(*c, login), nil
		},
	}
	d.watchPostgreSQL(cfg)
	d.connector = stdlib.GetConnector(*cfg, login)
	return d, nil
}

// dialTimeoutPostgreSQL is short, so that the next host of a URL gets its turn.
const dialTimeoutPostgreSQL = 5 * time.Second

// watchPostgreSQL makes the connections of c notice a silent server.
func (d *Database) watchPostgreSQL(c *pgx.ConnConfig) {
	c.DialFunc = d.dialWithin(cmp.Or(c.ConnectTimeout, dialTimeoutPostgreSQL))
}

// configPostgreSQL reads the URL. mode is the query mode, unless the URL names one.
func configPostgreSQL(u *brokerurl.URL, mode pgx.QueryExecMode) (*pgxpool.Config, error) {
	secure, err := wantsTLS(u, "sslmode", []string{"verify-full", "require"}, "sslrootcert", "sslcert", "sslkey")
	if err != nil {
		return nil, err
	}
	// pgx reads the option password itself, and it needs the user to look in .pgpass.
	query := []string{queryWith(u, func(name string) bool { return name == "password" || !isOwnOption(name) })}
	if user := u.String("username", ""); user != "" {
		query = append(query, "user="+strings.ReplaceAll(url.QueryEscape(user), "+", "%20"))
	}
	if secure {
		query = append(query, "sslmode=verify-full")
	}
	place, _, _ := strings.Cut(u.Raw(), "?")
	_, place, _ = strings.Cut(place, ":") // pgx knows the schemes only in lower case
	query = slices.DeleteFunc(query, func(text string) bool { return text == "" })
	c, err := pgxpool.ParseConfig(strings.TrimSuffix(u.Scheme()+":"+place+"?"+strings.Join(query, "&"), "?"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", u, err)
	}
	conn := c.ConnConfig
	u.Hide(conn.Password)
	refuse := func(name string) bool {
		_, isSetting := conn.RuntimeParams[name]
		return isSetting && isMisplaced(name)
	}
	if err := checkOptions(u, refuse, "user", "sslmode", "sslrootcert", "sslcert", "sslkey", "sslpassword"); err != nil {
		return nil, err
	}
	if !u.Has("default_query_exec_mode") {
		conn.DefaultQueryExecMode = mode
	}
	if secure {
		if err := securePostgreSQL(u, &conn.Config); err != nil {
			return nil, err
		}
	}
	c.BeforeConnect = func(_ context.Context, conn *pgx.ConnConfig) error {
		if !slices.ContainsFunc([]string{"username", "password_file", "password_env"}, u.Has) {
			return nil
		}
		_, password, err := u.Credentials() // each time, because the password may have changed
		if password != "" {
			conn.Password = password
		}
		return err
	}
	return c, c.BeforeConnect(context.Background(), conn)
}

// securePostgreSQL applies the options for TLS to each server. A socket in the file system has
// no TLS.
func securePostgreSQL(u *brokerurl.URL, c *pgconn.Config) (err error) {
	if c.TLSConfig != nil {
		c.TLSConfig, err = withTLS(u, c.TLSConfig)
	}
	for _, f := range c.Fallbacks {
		if f.TLSConfig != nil && err == nil {
			f.TLSConfig, err = withTLS(u, f.TLSConfig)
		}
	}
	return err
}

// ProcessID returns the process ID that PostgreSQL, or a pooler, told a connection.
// driverConn is the argument of sql.Conn.Raw.
func ProcessID(driverConn any) (uint32, error) {
	c, ok := sqlstore.Unwrap(driverConn).(*stdlib.Conn)
	if !ok {
		return 0, fmt.Errorf("%T is not a pgx connection", driverConn)
	}
	return c.Conn().PgConn().PID(), nil
}

// addressOf returns the address that all connections go to; see Database.Address.
func addressOf(cfg *pgx.ConnConfig) string {
	for _, f := range cfg.Fallbacks {
		if f.Host != cfg.Host || f.Port != cfg.Port {
			return ""
		}
	}
	network, address := pgconn.NetworkAddress(cfg.Host, cfg.Port)
	if network != "tcp" {
		return ""
	}
	return address
}

// TLSEnvironment returns the URL's options for TLS as environment variables of libpq, for
// PostgreSQL's own programs. libpq has nothing like tls_server_name: with that option, it checks
// only who has signed the certificate.
func (d *Database) TLSEnvironment() (env []string) {
	mode := d.url.String("sslmode", "")
	switch {
	case d.url.Has("tls_insecure"):
		mode = "require"
	case d.url.Has("tls_server_name"):
		mode = "verify-ca"
	case slices.ContainsFunc(tlsOptions, d.url.Has):
		mode = "verify-full"
	}
	either := func(libpq, own string) string { return d.url.String(libpq, d.url.String(own, "")) }
	ca, cert, key := either("sslrootcert", "tls_ca"), either("sslcert", "tls_cert"), either("sslkey", "tls_key")
	for _, v := range [][2]string{{"PGSSLMODE", mode}, {"PGSSLROOTCERT", ca}, {"PGSSLCERT", cert}, {"PGSSLKEY", key}} {
		if v[1] != "" {
			env = append(env, v[0]+"="+v[1])
		}
	}
	if strings.HasPrefix(mode, "verify") && !d.url.Has("sslrootcert") && !d.url.Has("tls_ca") {
		// Without a file of CAs, pgx trusts those of the system, but libpq fails.
		for _, file := range []string{
			os.Getenv("PGSSLROOTCERT"), os.ExpandEnv("$HOME/.postgresql/root.crt"), os.Getenv("SSL_CERT_FILE"),
			"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem",
		} {
			if _, err := os.Stat(file); err == nil {
				return append(env, "PGSSLROOTCERT="+file)
			}
		}
	}
	return env
}
