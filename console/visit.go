package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// Limits of the pages and the actions.
const (
	pageRows     = 50
	mostPerPlan  = 10_000
	mostFormSize = 4 << 20
	mostReason   = 1000 // bytes
)

// A visit is one request.
type visit struct {
	*console
	language
	w     http.ResponseWriter
	r     *http.Request
	page  string // the name of the route
	tab   string
	theme string
	epoch string // see epochCookie
	query url.Values
	form  url.Values // the fields of a POST, without those of its address
	user  User       // zero until the user is let in

	wrote   bool             // a change has begun
	wrong   error            // about the first wrong parameter
	summary *operate.Summary // nil: it was not read
	refused *refusal         // why the form that this page shows again was refused; may be nil
	agrees  []string         // the actions whose banner the page may show; see banner.go
	now     time.Time        // by the database's clock, once the summary is read
}

func newVisit(c *console, w http.ResponseWriter, r *http.Request, page string) *visit {
	query, err := url.ParseQuery(r.URL.RawQuery)
	v := &visit{console: c, w: w, r: r, page: page, query: query}
	v.language = languages[cmp.Or(v.preference("lang", "en", "fa"), accepted(r.Header.Get("Accept-Language")))]
	v.theme = v.preference("theme", "auto", "light", "dark")
	v.epoch = v.readEpoch()
	if err != nil {
		v.wrong = v.refuse(v.t("The address is damaged. Was it copied in full?"))
	}
	for _, name := range []string{"id", "consumer", "batch"} { // PostgreSQL would refuse them in a query
		if value := query.Get(name); !utf8.ValidString(value) || strings.Contains(value, "\x00") {
			v.wrong = v.refuse(v.t("{0} is {1}. No ID or name has such bytes.", code(name), code(value)))
		}
	}
	v.oneOf(query, "lang", "", "en", "fa")
	v.oneOf(query, "theme", "", "auto", "light", "dark")
	return v
}

// preference returns a choice from the address, which a cookie then keeps, or from that cookie.
func (v *visit) preference(name string, allowed ...string) string {
	if value := v.query.Get(name); slices.Contains(allowed, value) {
		v.setCookie("yekbar-"+name, value, 365*24*time.Hour)
		return value
	}
	if c, err := v.r.Cookie("yekbar-" + name); err == nil && slices.Contains(allowed, c.Value) {
		return c.Value
	}
	return ""
}

func (v *visit) setCookie(name, value string, life time.Duration) {
	// Without a Path, the browser uses the folder of the page: the path of the console.
	http.SetCookie(v.w, &http.Cookie{Name: name, Value: value, MaxAge: int(life.Seconds()), HttpOnly: true, SameSite: http.SameSiteLaxMode})
}

func (v *visit) readForm() error {
	v.r.Body = http.MaxBytesReader(v.w, v.r.Body, mostFormSize)
	err := v.r.ParseForm()
	if err == nil {
		err = v.r.ParseMultipartForm(mostFormSize) // so no part is written to a file
	}
	v.form = v.r.PostForm //nolint:forbidigo // the field, not the function
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return &refusal{http.StatusRequestEntityTooLarge, v.s("Nothing was changed"), v.t("A form may have at most 4 MB. For a larger payload, use the command.")}
	case err != nil && !errors.Is(err, http.ErrNotMultipart):
		return v.refuse(v.t("The form can’t be read. Open the page again."))
	}
	return nil
}

// oneOf returns a parameter that has few values. The first one is the default. For another
// value it sets v.wrong.
func (v *visit) oneOf(from url.Values, name string, allowed ...string) string {
	value := cmp.Or(from.Get(name), allowed[0])
	if slices.Contains(allowed, value) {
		return value
	}
	names := strings.Join(slices.DeleteFunc(slices.Clone(allowed), func(s string) bool { return s == "" }), ", ")
	v.wrong = cmp.Or(v.wrong, v.refuse(v.t("{0} is {1}. It must be one of: {2}.", code(name), code(value), code(names))))
	return allowed[0]
}

// number returns a parameter of the address that is a position or a count; 0: there is
// none. For another value it sets v.wrong.
func (v *visit) number(name string) int64 {
	n, err := strconv.ParseUint(cmp.Or(v.query.Get(name), "0"), 10, 63)
	if err != nil {
		v.wrong = cmp.Or(v.wrong, v.refuse(v.t("{0} is {1}. It must be a whole number, 0 or more.", code(name), code(v.query.Get(name)))))
		return 0
	}
	return int64(n)
}

// trim removes the spaces around the values of these parameters, and reports whether there were
// any. They usually come from pasting. But an ID may have them, so a page first tries the exact text.
func (v *visit) trim(names ...string) (trimmed bool) {
	for _, name := range names {
		given := v.query.Get(name)
		if bare := strings.TrimSpace(given); bare != given {
			v.query.Set(name, bare)
			trimmed = true
		}
	}
	return trimmed
}

// knownConsumer returns the consumer that a parameter names, or nil. For an unknown name
// it sets v.wrong.
func (v *visit) knownConsumer(parameter string) *operate.Counted {
	name := v.query.Get(parameter)
	c := v.counted(name)
	if c == nil && name != "" && v.wrong == nil {
		v.wrong = &refusal{http.StatusNotFound, v.s("There is no such consumer"), v.t("These tables have no consumer or effect {0}. The overview lists all of them.", code(name))}
	}
	return c
}

func (v *visit) counted(name string) *operate.Counted {
	for _, c := range v.summary.Consumers {
		if c.Name == name {
			return c
		}
	}
	return nil
}

// href returns the relative address of a page. pairs are names and values; empty values
// and zeros are left out.
func href(page string, pairs ...any) string { return withQuery(page, url.Values{}, pairs) }

// here returns the address of this page with some parameters changed. It begins a list anew.
func (v *visit) here(pairs ...any) string {
	query := v.lastingQuery()
	if v.r.Method == http.MethodPost {
		return withQuery(pageOf(query), query, pairs)
	}
	return withQuery(v.page, query, pairs)
}

// lastingQuery returns the parameters that the links and forms of this page pass on.
func (v *visit) lastingQuery() url.Values {
	query := url.Values{}
	for name, values := range v.query {
		if !slices.Contains([]string{"after", "lang", "theme"}, name) && !slices.Contains(bannerParameters, name) {
			query[name] = values
		}
	}
	return query
}

// pageOf returns the page that has the form with this address.
func pageOf(query url.Values) string {
	switch {
	case query.Has("id"):
		return "message"
	case query.Has("cause"):
		return "failures"
	case query.Has("batch"):
		return "replay"
	case query.Has("name"):
		return "consumer"
	}
	return "outbox"
}

func withQuery(page string, query url.Values, pairs []any) string {
	for pair := range slices.Chunk(pairs, 2) {
		if name, value := fmt.Sprint(pair[0]), fmt.Sprint(pair[1]); value == "" || pair[1] == int64(0) || pair[1] == 0 {
			query.Del(name)
		} else {
			query.Set(name, value)
		}
	}
	return strings.TrimSuffix("./"+url.PathEscape(page)+"?"+query.Encode(), "?")
}
