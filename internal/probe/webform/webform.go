// Package webform reads the forms and links of the console's pages, for tests without a
// browser. It knows only the HTML that the console writes.
package webform

import (
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// A Form is a form that is sent with POST.
type Form struct {
	Target  string     // its relative address
	Fields  url.Values // what a browser sends if nobody touches it, without a button
	Actions []string   // the values that its buttons and radio buttons named action offer
}

var (
	forms     = regexp.MustCompile(`(?s)<form([^>]*method="post"[^>]*)>(.*?)</form>`)
	controls  = regexp.MustCompile(`<(?:input|button)([^>]*)>`)
	textareas = regexp.MustCompile(`(?s)<textarea([^>]*)>\n?(.*?)</textarea>`)
	links     = regexp.MustCompile(`<a[^>]* href="(\./[^"]*)`)
	unseen    = regexp.MustCompile(`(?s)<svg.*?</svg>|<[^>]*>`)
)

func attribute(tag, name string) string {
	_, rest, _ := strings.Cut(tag, " "+name+`="`)
	value, _, _ := strings.Cut(rest, `"`)
	return html.UnescapeString(value)
}

// Forms returns the forms of a page.
func Forms(page string) (all []Form) {
	for _, found := range forms.FindAllStringSubmatch(page, -1) {
		f := Form{Target: attribute(found[1], "action"), Fields: url.Values{}}
		for _, control := range controls.FindAllStringSubmatch(found[2], -1) {
			name, value, kind := attribute(control[1], "name"), attribute(control[1], "value"), attribute(control[1], "type")
			if name == "action" {
				f.Actions = append(f.Actions, value)
			}
			if kind == "hidden" || kind == "text" || strings.HasSuffix(control[1], " checked") {
				f.Fields.Add(name, value)
			}
		}
		for _, area := range textareas.FindAllStringSubmatch(found[2], -1) {
			f.Fields.Add(attribute(area[1], "name"), strings.ReplaceAll(html.UnescapeString(area[2]), "\n", "\r\n"))
		}
		all = append(all, f)
	}
	return all
}

// Offering returns the form that offers an action, with that action chosen. pairs are the
// names and values of fields to set.
func Offering(page, action string, pairs ...string) (Form, bool) {
	for _, f := range Forms(page) {
		if slices.Contains(f.Actions, action) {
			for pair := range slices.Chunk(append([]string{"action", action}, pairs...), 2) {
				f.Fields.Set(pair[0], pair[1])
			}
			return f, true
		}
	}
	return Form{}, false
}

// Links returns the addresses of a page's links to other pages of the console.
func Links(page string) (all []string) {
	for _, found := range links.FindAllStringSubmatch(page, -1) {
		address, _, _ := strings.Cut(html.UnescapeString(found[1]), "#")
		all = append(all, address)
	}
	return all
}

// Text returns the visible text of a page, without its charts.
func Text(page string) string {
	return strings.Join(strings.Fields(html.UnescapeString(unseen.ReplaceAllString(page, ""))), " ")
}
