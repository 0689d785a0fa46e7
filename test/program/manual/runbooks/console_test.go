package runbooks_test

import (
	"crypto/subtle"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// serveConsole lets the people on call sign in. passwords has a long, random password for each name.
func serveConsole(app *service.Service[pgx.Tx], address string, passwords map[string]string) {
	signedIn := func(r *http.Request) (console.User, bool) {
		name, given, _ := r.BasicAuth()
		want := passwords[name]
		if want == "" || subtle.ConstantTimeCompare([]byte(given), []byte(want)) != 1 {
			return console.User{}, false
		}
		return console.User{Name: name, View: true, SeeData: true, Act: true, ActOnUnclear: true}, true
	}
	pages := app.Console(console.Config{User: signedIn, Name: "shop", ShowFields: []string{"sku"}})

	mux := http.NewServeMux()
	mux.HandleFunc("/admin/yekbar/", func(w http.ResponseWriter, r *http.Request) {
		if _, ok := signedIn(r); !ok {
			w.Header().Set("WWW-Authenticate", `Basic realm="shop"`)
			http.Error(w, "sign in", http.StatusUnauthorized)
			return
		}
		pages.ServeHTTP(w, r)
	})
	app.ServeProbes(&http.Server{Addr: address, Handler: mux, ReadHeaderTimeout: 10 * time.Second})
}

func TestConsole(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/runbooks/console.md")
	shop := manual.NewShop(t, page)
	page.Start("yekbar console").Stop()

	// The test is the proxy, and stays on the loopback address.
	address := fmt.Sprint("127.0.0.1:", must.Get(servers.FreePort()))
	page.Replace("127.0.0.1:8080", address)
	behindProxy := page.Start("yekbar console --listen")
	await.Success(t, func() error {
		_, err := page.Try("curl -sf -H 'X-Forwarded-Email: ada@shop.example' -H 'Host: yekbar.shop.example' " + address)
		return err
	})
	behindProxy.Stop()

	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock))
	serveConsole(app, "127.0.0.1:0", map[string]string{"ada": "secret", "unset": ""})
	shop.Start(app)

	url := awaitLogged(t, shop, `listening address=(\S+)`) + "/admin/yekbar/failures"
	for user, want := range map[string]string{"ada:secret": "200", "ada:wrong": "401", "bob:": "401", "unset:": "401"} {
		if got := page.Must("curl -s -o /dev/null -w '%{http_code}' -u " + user + " " + url); got != want {
			t.Errorf("the user %q gets the status %s, want %s", user, got, want)
		}
	}
}
