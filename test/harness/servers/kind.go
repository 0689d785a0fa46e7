package servers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
)

// A Kind is a kind of server, such as KindPostgreSQL.
type Kind string

// The kinds of servers that this package can start.
const (
	KindPostgreSQL Kind = "PostgreSQL"
	KindMariaDB    Kind = "MariaDB"
	KindMySQL      Kind = "MySQL"
	KindPgBouncer  Kind = "PgBouncer"
	KindNATS       Kind = "NATS"
)

// A spec describes a kind of server. Each kind has one in its own file.
type spec struct {
	kind     Kind
	variable string // environment variable with the URL of a running server
	example  string // a value of the variable
	// installed returns a *MissingError if the server can't be started on this machine.
	installed func() error
	plan      func(ctx context.Context, f *folder, dir string, o Options) (plan, error)
}

// specs has all kinds. A kind comes after those that it needs.
func specs() []spec {
	return []spec{
		specPostgreSQL(),
		specMariaDB(),
		specMySQL(),
		specPgBouncer(),
		specNATS(),
		specKafka(),
		specRabbitMQ(),
		specRedis(KindRedis, "YEKBAR_TEST_REDIS"),
		specRedis(KindValkey, "YEKBAR_TEST_VALKEY"),
		specMosquitto(),
		specElasticMQ(),
	}
}

// Kinds returns all kinds. A kind comes after those that it needs.
func Kinds() []Kind {
	var kinds []Kind
	for _, s := range specs() {
		kinds = append(kinds, s.kind)
	}
	return kinds
}

func (k Kind) spec() spec {
	for _, s := range specs() {
		if s.kind == k {
			return s
		}
	}
	panic("servers: unknown kind " + string(k))
}

// Variable returns the name of the environment variable with the URL of a running server.
func (k Kind) Variable() string { return k.spec().variable }

// RequireVariable names the environment variable that makes tests fail if a server isn't
// installed. Otherwise they are skipped.
const RequireVariable = "YEKBAR_REQUIRE_SERVICES"

// Required reports whether RequireVariable is set.
func Required() bool {
	v := os.Getenv(RequireVariable)
	return v != "" && v != "0"
}

// A MissingError reports that a server isn't installed, and how to install it.
type MissingError struct {
	Kind Kind
	// What says what is missing, and where it was looked for.
	What string
	// Package has the names of the packages on Debian and Ubuntu, separated by
	// spaces. It is empty if there are none.
	Package string
}

// Skippable reports whether err is a *MissingError that lets tests be skipped. If servers
// are Required, that is so only for one that needs micromamba on a machine without it.
func Skippable(err error) bool {
	var missing *MissingError
	return errors.As(err, &missing) && (!Required() || missing.needsMicromamba())
}

func (e *MissingError) needsMicromamba() bool {
	return e.Package == "" && condaBuilds[e.Kind].name != ""
}

func (e *MissingError) Error() string {
	if !slices.Contains(Kinds(), e.Kind) { // no variable can name a running one
		return fmt.Sprintf("%s is missing: %s; install it (Debian, Ubuntu: apt-get install %s)", e.Kind, e.What, e.Package)
	}
	install := ""
	if e.needsMicromamba() {
		install = "install micromamba, or "
	} else if e.Package != "" {
		install = fmt.Sprintf("install it (Debian, Ubuntu: apt-get install %s), or ", e.Package)
	}
	return fmt.Sprintf("%s is missing: %s; %sset %s to a running one (%s)",
		e.Kind, e.What, install, e.Kind.Variable(), e.Kind.spec().example)
}

// Installed returns a *MissingError if a server of this kind can't be started on
// this machine.
func Installed(kind Kind) error { return kind.spec().installed() }
