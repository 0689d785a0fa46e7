// Package dberr says what an error of a database or of its driver means for sqlstore. It sends
// no statements.
//
// The class of an error says why the message is not to blame: yekbar.ErrTransient, ErrUnavailable
// or ErrEnvironment. [Classify] finds the class, and [With] adds it to the error. Other functions
// each answer one question, such as [CommitRefused].
//
// The package sqlerror finds the codes in the errors of each driver.
package dberr

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/drivercall"
)

// Classify returns yekbar.ErrTransient, ErrUnavailable or ErrEnvironment. It returns nil if the
// message is to blame, or if the cause is unknown. It decides by the error's type and code, never
// by its text. The codes and their classes are in classify.go of the package schema.
//
// custom is sqlstore's Config.Classify, and driverConn is the driver's connection. Both may be nil.
func Classify(custom func(error) error, driverConn any, err error) error {
	if err == nil || errors.Is(err, sqlscan.ErrOpenRows) {
		return nil
	}

	if custom != nil {
		if class := custom(err); class != nil {
			return class
		}
	}
	if class, ok := sqlerror.FromServer(err); ok {
		return class
	}
	if errors.Is(err, yekbar.ErrEnvironment) { // the store itself has refused the session
		return yekbar.ErrEnvironment
	}

	// A lost connection is an outage, unless a context has ended it.
	if IsContextError(err) {
		return nil
	}
	if isConnectionError(err) {
		return yekbar.ErrUnavailable
	}
	if driverConn != nil && !drivercall.IsAlive(driverConn) {
		return yekbar.ErrUnavailable
	}
	return nil
}

func isConnectionError(err error) bool {
	var netErr net.Error
	return errors.Is(err, driver.ErrBadConn) ||
		errors.Is(err, sql.ErrConnDone) ||
		errors.Is(err, io.EOF) ||
		errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, net.ErrClosed) ||
		errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.EPIPE) ||
		errors.As(err, &netErr)
}

// With wraps target into err, unless err wraps it already.
func With(target, err error) error {
	switch {
	case target == nil || errors.Is(err, target):
		return err
	case err == nil:
		return target
	}
	return fmt.Errorf("%w: %w", target, err)
}

// FromServer reports whether the database itself sent err.
func FromServer(err error) bool {
	_, ok := sqlerror.FromServer(err)
	return ok
}

// ContextErr returns ctx.Err(). It also returns an error when the deadline has
// passed and ctx.Err() is still nil: drivers and the package net have timers of
// their own, which can be earlier.
func ContextErr(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if d, ok := ctx.Deadline(); ok && !time.Now().Before(d) {
		return context.DeadlineExceeded
	}
	return nil
}

// IsContextError reports whether err comes from the end of a context.
func IsContextError(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}
