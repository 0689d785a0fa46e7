package console

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/catalog/reasons"
)

func TestEveryTextIsTranslated(t *testing.T) {
	sources, _ := filepath.Glob("*.go")
	pages, _ := filepath.Glob("templates/*")
	persian, used := readPersian(), map[string]bool{}
	for _, name := range slices.DeleteFunc(append(sources, pages...), func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range regexp.MustCompile(`(?:(?:\{\{-? ?|\()[ts] |(?:\.[ts]|\btr)\()"([^"]+)"`).FindAllSubmatch(file, -1) {
			used[string(found[1])] = true
			if persian[string(found[1])] == "" {
				t.Errorf("%s: persian.txt lacks %q", name, found[1])
			}
		}
	}
	for _, reason := range reasons.Names() {
		used[reason] = true
		if persian[reason] == "" {
			t.Errorf("persian.txt lacks the name of the reason %q", reason)
		}
	}
	for english, text := range persian {
		if !used[english] || !slices.Equal(placeholdersOf(english), placeholdersOf(text)) {
			t.Errorf("%q is not used, or its translation has other arguments", english)
		}
	}
}

func placeholdersOf(text string) []string {
	return slices.Compact(slices.Sorted(slices.Values(placeholder.FindAllString(text, -1))))
}

func TestEachReasonHasAText(t *testing.T) {
	for _, reason := range reasons.Names() {
		if reasonTexts[reason] == "" {
			t.Errorf("reasonTexts in markup.go lacks the reason %q", reason)
		}
	}
}

func TestEachActionHasAName(t *testing.T) {
	for _, action := range audit.Names() {
		if actions[action] == "" {
			t.Errorf("actions in lists.go lacks the action %q", action)
		}
	}
}

func TestTheLanguageComesFromTheAddressTheCookieOrTheBrowser(t *testing.T) {
	l := newLab(t, Config{})
	l.manyDead(12)
	chosen := l.get("?lang=fa").says("۱۲ پیام مرده است")
	if !strings.Contains(chosen.html, `<html lang="fa" dir="rtl"`) {
		t.Error("the page doesn't run from right to left")
	}
	cookie, _, _ := strings.Cut(chosen.header.Get("Set-Cookie"), ";")
	for _, c := range []struct{ cookie, accepted, want string }{
		{cookie, "en-US", "پیام مرده"}, {"", "de, FA-ir;q=0.8, en;q=0.5", "پیام مرده"}, {"yekbar-lang=x", "en, fa", "are dead"}, {"", "", "are dead"},
	} {
		r := request(http.MethodGet, "./", nil)
		r.Header.Set("Cookie", c.cookie)
		r.Header.Set("Accept-Language", c.accepted)
		l.do(r).says(c.want)
	}
}

func TestNumbersAndDurations(t *testing.T) {
	en, fa := languages["en"], languages["fa"]
	for _, c := range [][2]string{
		{en.num(0), "0"}, {en.num(1234567), "1,234,567"}, {en.num(count{10000, true}), "10,000+"}, {en.num(0.01), "0.1"}, {en.num(2.0), "2"},
		{en.num(999.6), "1,000"}, {fa.num(1281), "۱٬۲۸۱"}, {en.duration(400 * time.Millisecond), "0.4 s"}, {en.duration(-time.Second), "0 s"},
		{en.duration(61 * time.Minute), "1 h"}, {fa.duration(8 * time.Minute), "۸ دقیقه"},
		{en.s("{0} byte|{0} bytes", 1), "1 byte"}, {en.s("{1}: {0} byte|{1}: {0} bytes", 0, "{0}|"), "{0}|: 0 bytes"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}
