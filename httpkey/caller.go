package httpkey

import (
	"errors"
	"net/http"
	"net/netip"
	"strings"
)

const returnTheUser = "return the user or the tenant, as your authentication has found it"

// These errors don't quote the caller, because it may be a secret.
var (
	errCallerIsConnection = errors.New("httpkey.Config.Caller returns the client's address and port, " +
		"so a repeat over a new connection would take effect again: " + returnTheUser)
	errCallerIsToken = errors.New("httpkey.Config.Caller returns the client's JSON Web Token, " +
		"so the token would be stored, and a repeat with a renewed token would take effect again: " + returnTheUser)
	errCallerIsNil = errors.New("httpkey.Config.Caller prints a value that is nil, " +
		"so such requests would get each other's answers: " + returnTheUser + `, and "" if there is none`)
)

// checkCaller refuses a result of Config.Caller that doesn't stand for one client.
func checkCaller(caller string, r *http.Request) error {
	switch {
	case caller == r.RemoteAddr && hasPort(caller):
		return errCallerIsConnection
	case strings.HasPrefix(strings.TrimPrefix(caller, "Bearer "), "eyJ") && strings.Count(caller, ".") == 2:
		return errCallerIsToken
	case caller == "<nil>" || caller == "%!s(<nil>)":
		return errCallerIsNil
	}
	return nil
}

// hasPort is false if middleware has replaced the address by the one that a proxy has reported.
func hasPort(address string) bool {
	parsed, err := netip.ParseAddrPort(address)
	return err == nil && parsed.Port() != 0
}
