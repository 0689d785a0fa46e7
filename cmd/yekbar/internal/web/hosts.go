package web

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// OnlyHosts refuses a request from this machine unless its Host is a loopback address, localhost
// or one of names. The port doesn't matter, so that a tunnel works.
//
// Without it, a site could point its own name at 127.0.0.1. Its scripts could then read the
// console in a browser on this machine, and send the header of a Proxy.
func OnlyHosts(names []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := (&url.URL{Host: r.Host}).Hostname()
		named := slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, host) })
		if from := peer(r); named || IsLoopback(host) || (from.IsValid() && !from.IsLoopback()) {
			next.ServeHTTP(w, r)
			return
		}
		notice{
			Title: "The console doesn't answer under this name",
			Text:  "Use 127.0.0.1 or localhost. If the name belongs to your own proxy, give it to yekbar console with --host.",
		}.write(w, http.StatusMisdirectedRequest)
	})
}

// IsLoopback reports whether host is localhost or a loopback address. It resolves no names.
func IsLoopback(host string) bool {
	a, _ := netip.ParseAddr(host) // a name gives the zero address
	return a.IsLoopback() || strings.EqualFold(host, "localhost")
}

// peer returns the address at the other end of the connection, or the zero address.
func peer(r *http.Request) netip.Addr {
	a, _ := netip.ParseAddrPort(r.RemoteAddr)
	return a.Addr().Unmap().WithZone("")
}
