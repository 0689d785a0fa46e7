package browser

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// The console's tests pass if the browser finds nothing. So it must find the faults of a wrong page.
func TestTheBrowserFindsFaults(t *testing.T) {
	servers.Long(t)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'none'; script-src 'unsafe-inline'")
		_, _ = io.WriteString(w, `<!doctype html><form><input name=q></form><pre>`+strings.Repeat("wide ", 20)+`</pre>`)
		if r.URL.Path == "/wrong" {
			_, _ = io.WriteString(w, `<p style="color: red">styled</p><script>noSuchFunction()</script>`)
		}
	}))
	defer site.Close()
	p := Start(t).NewPage(t, Options{})
	p.Open(site.URL)
	p.TabTo("input", "")
	p.Type("a b")
	p.Submit()
	if !p.Is(`location.search == "?q=a+b"`) || p.Overflow() != "" || len(p.Problems()) > 0 {
		t.Error("the form was not sent, or the good page has faults")
	}
	p.Open(site.URL + "/wrong")
	if got := strings.Join(p.Problems(), "\n"); !strings.Contains(got, "Content Security Policy") || !strings.Contains(got, "noSuchFunction") {
		t.Errorf("the problems are %q", got)
	}
	p.Set(Options{Width: 390, NoScript: true})
	p.Open(site.URL + "/wrong")
	if got := strings.Join(p.Problems(), "\n"); strings.Contains(got, "noSuchFunction") || p.Overflow() == "" {
		t.Errorf("a script has run, or nothing overflows: %q", got)
	}
	var result struct{ ErrorText string }
	p.call("Page.navigate", fields{"url": strings.Replace(site.URL, "127.0.0.1", "localhost", 1)}, &result)
	if result.ErrorText != "net::ERR_NAME_NOT_RESOLVED" {
		t.Errorf("the browser resolves names: %q", result.ErrorText)
	}
}
