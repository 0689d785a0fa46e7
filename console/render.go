package console

import (
	"cmp"
	"fmt"
	"html/template"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// templates has sets of all templates. A visit takes one for itself, and gives it functions
// that know its language and its user.
var templates = sync.Pool{New: func() any {
	all := template.New("").Funcs(new(visit).functions())
	pages, _ := files.ReadDir("templates") // it is embedded
	for _, page := range pages {
		template.Must(all.New(page.Name()).Parse(readFile(files, "templates/"+page.Name())))
	}
	return all
}}

func (v *visit) functions() template.FuncMap {
	return template.FuncMap{
		"t": v.t, "s": v.s, "num": v.num, "duration": v.duration, "age": v.age, "clock": v.clock, "clockAs": v.clockAs,
		"code": code, "icon": icon, "link": link, "short": short, "causeName": v.causeName, "causeToken": v.causeToken, "fault": v.fault, "reason": v.reason, "slowTenants": v.slowTenants,
		"href": href, "here": v.here, "command": v.command, "run": operate.Run, "missing": v.missing,
		"state": func(name any) template.HTML { return v.state(fmt.Sprint(name)) },
		"told":  v.told, "reasonBy": v.reasonBy, "checkName": v.checkName, "reasonName": v.reasonName,
		"target": v.target, "typed": v.typed, "checked": v.checked, "refusal": v.takeRefusal,
		"param": v.query.Get, "action": v.actionName,
		"seconds": func(s operate.Seconds) string { return v.duration(time.Duration(s)) },
		"user":    func() User { return v.user },
		"now":     func() time.Time { return v.now },
		"count":   func(n int64, more bool) count { return count{n, more} },
		"list":    func(all ...any) []any { return all },
	}
}

// A frame has the header and the footer of each page.
type frame struct {
	Language          language
	Theme, Title      string
	Name, Environment string
	Tabs              []tab
	Done              template.HTML // what the last change did
	Agrees            string        // see visit.agrees
	Content           template.HTML
}

type tab struct {
	Text, Href string
	Current    bool
	Count      count
	Class      string
}

// render answers with a page. It returns nil, for the route that ends with it.
func (v *visit) render(name, title string, data any) error {
	status := http.StatusOK
	if v.refused != nil {
		status = v.refused.Status
	}
	v.renderAs(status, name, title, data)
	return nil
}

func (v *visit) renderAs(status int, name, title string, data any) {
	f := frame{Language: v.language, Theme: cmp.Or(v.theme, "auto"), Title: title}
	if v.user.View {
		f.Name, f.Environment, f.Tabs = v.config.Name, v.config.Environment, v.tabs()
	}
	if status == http.StatusOK {
		f.Done = v.banner()
		f.Agrees = strings.Join(v.agrees, " ")
	}
	all := templates.Get().(*template.Template).Funcs(v.functions())
	defer templates.Put(all)
	var content, page strings.Builder
	err := all.ExecuteTemplate(&content, name+".html", data)
	f.Content = template.HTML(content.String())
	if err == nil {
		err = all.ExecuteTemplate(&page, "frame.html", f)
	}
	if err != nil {
		v.config.Logger.Error("the console can't write a page", "page", name, "error", err)
		http.Error(v.w, "The console can't write this page. The log of the service says why.", http.StatusInternalServerError)
		return
	}
	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.WriteHeader(status)
	_, _ = v.w.Write([]byte(visible(page.String()))) // the browser has gone
}

// visible escapes control characters and invalid UTF-8, which html/template lets through.
// Some of them would turn the text around them backwards. Line ends and tabs stay.
func visible(text string) string {
	var b strings.Builder
	for {
		i := strings.IndexAny(text, "\n\t")
		if i < 0 {
			return b.String() + words.Safe(text)
		}
		b.WriteString(words.Safe(text[:i]))
		b.WriteByte(text[i])
		text = text[i+1:]
	}
}

func (v *visit) tabs() []tab {
	var dead, unknown, outbox, checks count
	if v.summary != nil {
		dead, unknown, _ = v.totals()
		o := v.readOutbox()().Value
		outbox = count{o.Dead, o.MoreDead}
	}
	for _, f := range v.reads.lastFindings(v.situation()) {
		if f.bad() {
			checks.N++
		}
	}
	return []tab{
		{v.s("Overview"), href(""), v.tab == "overview", count{}, ""},
		{v.s("Failures"), href("failures"), v.tab == "failures", dead, "dead"},
		{v.s("Effects"), href("effects"), v.tab == "effects", unknown, "doubt"},
		{v.s("Outbox"), href("outbox"), v.tab == "outbox", outbox, "dead"},
		{v.s("Checks"), href("checks"), v.tab == "checks", checks, "wait"},
		{v.s("Audit log"), href("audit"), v.tab == "audit", count{}, ""},
	}
}

// totals counts the held messages of all consumers. Unknown effects don't count as dead:
// they have a page of their own.
func (v *visit) totals() (dead, unknown, parked count) {
	for _, c := range v.summary.Consumers {
		dead = dead.plus(c.Dead-c.Unknown, c.MoreDead)
		unknown = unknown.plus(c.Unknown, false)
		parked = parked.plus(c.Parked, c.MoreParked)
	}
	return dead, unknown, parked
}
