package console

import (
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"slices"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// This file brings a refused form back, with the error and with all that the person has entered.

// showFormAgain answers with the page of a form that was refused for its content. It returns
// why if that is another kind of error, or if the page can't be shown.
func (v *visit) showFormAgain(why error) error {
	refused := v.refusalOf(why)
	if refused.Status != http.StatusBadRequest && !errors.Is(why, operate.ErrRefused) {
		return why
	}

	// The page checks its address again, and ignores the fields.
	v.refused = refused
	v.wrong = nil

	page := routes()[pageOf(v.query)]
	v.tab = page.tab
	show := page.serve
	switch {
	case v.form.Has("confirmed"):
		show = (*visit).askToDiscard
	case v.form.Has("shown"):
		show = (*visit).values
	}

	if show(v) != nil {
		return why
	}
	return nil
}

// target returns the address to which a form of a list is sent. It keeps the list's filters and its
// page, so that a refused form comes back with the same messages. pairs change parameters.
func (v *visit) target(pairs ...any) string {
	return withQuery("change", v.lastingQuery(), append([]any{"after", v.query.Get("after")}, pairs...))
}

// typed returns the text of a field in a refused form, and otherwise its usual text.
func (v *visit) typed(field string, usual any) string {
	if v.refused == nil {
		return fmt.Sprint(usual)
	}
	return unixLines(v.form.Get(field))
}

// checked returns the attribute of a radio button or a checkbox. It is checked if a refused form had
// its value, and otherwise if that is the usual value of its field.
func (v *visit) checked(field string, value, usual any) template.HTMLAttr {
	chosen := []string{fmt.Sprint(usual)}
	if v.refused != nil {
		chosen = v.form[field]
	}

	if slices.Contains(chosen, fmt.Sprint(value)) {
		return " checked"
	}
	return ""
}

// takeRefusal returns why the form was refused, but only once. The frame shows the text if the
// page no longer has the form.
func (v *visit) takeRefusal() template.HTML {
	if v.refused == nil {
		return ""
	}

	text := v.refused.Text
	v.refused.Text = ""
	return text
}
