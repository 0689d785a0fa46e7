package yekbartest

import "testing"

// A DSN that still named the user's own database would let the checks change it.
func TestWithDatabase(t *testing.T) {
	for dsn, want := range map[string]string{
		"postgres://me:pw@127.0.0.1":                 "postgres://me:pw@127.0.0.1/new",
		"postgresql://127.0.0.1/shop?sslcert=/a/b":   "postgresql://127.0.0.1/new?sslcert=/a/b",
		"host=/run/postgresql dbname=shop":           "host=/run/postgresql dbname=shop dbname=new",
		"me:p/w?@tcp(127.0.0.1)/shop?parseTime=true": "me:p/w?@tcp(127.0.0.1)/new?parseTime=true",
		"me@unix(/run/mysqld.sock)/":                 "me@unix(/run/mysqld.sock)/new",
		"postgres://127.0.0.1/?dbname=shop":          "",
		"mysql://127.0.0.1/shop":                     "@tcp(127.0.0.1)/new",
		"mysql://me:p%2Fw%40@127.0.0.1:3307":         "me:p/w@@tcp(127.0.0.1:3307)/new",
		"mariadb://me@[::1]/shop?loc=Asia/Tehran":    "me@tcp([::1])/new?loc=Asia%2FTehran",
		"mysql:secret@tcp(127.0.0.1)/shop":           "mysql:secret@tcp(127.0.0.1)/new",
		"mysql://me:12/34@127.0.0.1/shop":            "",
		"redis://127.0.0.1/0":                        "",
		"":                                           "",
	} {
		if got, err := withDatabase(fromMySQLURL(dsn), "new"); got != want || (err != nil) != (want == "") {
			t.Errorf("%q became %q, %v; want %q", dsn, got, err, want)
		}
	}
}
