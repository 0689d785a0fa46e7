package httpkey

import (
	"net/http"
	"net/netip"
	"strings"

	"github.com/yekbar-go/yekbar"
)

const returnTheUser = "return the user or the tenant, as your authentication has found it"

var (
	callerIsConnection = yekbar.Warning{
		Text: "httpkey.Config.Caller returns the client's address and port, so a repeat over a new connection takes effect again",
		Mend: returnTheUser,
	}
	callerIsToken = yekbar.Warning{
		Text: "httpkey.Config.Caller returns the client's JSON Web Token, so the token is stored, and a repeat with a renewed token takes effect again",
		Mend: returnTheUser,
	}
	callerIsNil = yekbar.Warning{
		Text: "httpkey.Config.Caller prints a value that is nil, so such requests share their keys and get each other's answers",
		Mend: returnTheUser + `, and "" if there is none`,
	}
)

// checkCaller warns of a result of Config.Caller that doesn't stand for one client.
func (h *Handler[Tx]) checkCaller(caller string, r *http.Request) {
	var mistake yekbar.Warning
	switch {
	case caller == r.RemoteAddr && hasPort(caller):
		mistake = callerIsConnection
	case strings.HasPrefix(strings.TrimPrefix(caller, "Bearer "), "eyJ") && strings.Count(caller, ".") == 2:
		mistake = callerIsToken
	case caller == "<nil>" || caller == "%!s(<nil>)":
		mistake = callerIsNil
	default:
		return
	}
	h.warnings.Saw(h.config.Logger, mistake, "handler", h.consumer.Name())
}

// hasPort is false if middleware has replaced the address by the one that a proxy has reported.
func hasPort(address string) bool {
	parsed, err := netip.ParseAddrPort(address)
	return err == nil && parsed.Port() != 0
}
