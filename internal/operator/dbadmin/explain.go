package dbadmin

import (
	"context"
	"crypto/tls"
	"database/sql"
	"errors"
	"net"
	"time"

	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
)

// firstAnswer is how long Reach waits for the database's first answer.
const firstAnswer = 15 * time.Second

// A ConnectError says why the first connection failed, and how to fix it.
type ConnectError struct {
	Problem, Mend string
	Err           error
}

func (e *ConnectError) Error() string { return e.Problem + ": " + e.Err.Error() }

// Unwrap returns Err.
func (e *ConnectError) Unwrap() error { return e.Err }

// Reach makes the first connection. Its error is a *ConnectError.
func Reach(ctx context.Context, db *sql.DB) error {
	ctx, cancel := context.WithTimeout(ctx, firstAnswer)
	defer cancel()
	if err := db.PingContext(ctx); err != nil {
		return explain(err)
	}
	return nil
}

func explain(err error) *ConnectError {
	const mend = "correct the URL, or ask the people who run the server"
	var network net.Error
	switch sqlerror.StateOrNumber(err) {
	case "28P01", "28000", "1045", "1698":
		return &ConnectError{"the server refuses the user or the password", "correct them in the URL", err}
	case "3D000", "1049":
		return &ConnectError{"the server has no such database", "correct its name in the URL, or create it", err}
	case "42704", "1193":
		return &ConnectError{"neither Yekbar, the driver nor the server knows an option of the URL", "correct its name, or remove it", err}
	case "42501", "1044":
		return &ConnectError{"this user may not use this database", mend, err}
	case "":
		if certificate := (*tls.CertificateVerificationError)(nil); errors.As(err, &certificate) {
			return &ConnectError{"the server's certificate is not trusted", "give its CA as tls_ca, and its name as the host or as tls_server_name", err}
		}
		if errors.As(err, &network) || errors.Is(err, context.DeadlineExceeded) {
			return &ConnectError{"can't connect; is the server running, and are host and port right?", "start the server, or correct the URL or the network", err}
		}
	}
	return &ConnectError{"can't connect", mend, err}
}

// IsDenied reports whether err says that the user lacks a right to a table or a
// schema.
func IsDenied(err error) bool {
	switch sqlerror.StateOrNumber(err) {
	case "42501", "1142", "1143", "1044":
		return true
	}
	return errors.Is(err, errDenied)
}
