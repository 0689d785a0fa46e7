package console

import (
	"html/template"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// This file writes the small pieces of HTML that sentences contain.

func escape(text string) string { return template.HTMLEscapeString(words.Safe(text)) }

func element(tag, text string) template.HTML {
	return template.HTML("<" + tag + ">" + escape(text) + "</" + tag + ">")
}

func code(text string) template.HTML { return element("code", text) }

func link(address, text string) template.HTML {
	return template.HTML(`<a class="link" href="`+escape(address)+`">`) + element("bdi", text) + "</a>"
}

// english marks a text that is not translated.
func english(text template.HTML) template.HTML { return `<bdi lang="en">` + text + "</bdi>" }

func icon(name string) template.HTML {
	return template.HTML(`<svg class="icon" aria-hidden="true"><use href="#i-` + escape(name) + `"/></svg>`)
}

// short leaves out the middle of a long ID.
func short(id string) string {
	if r := []rune(words.Safe(id)); len(r) > 32 {
		return string(r[:18]) + "…" + string(r[len(r)-8:])
	}
	return id
}

// pattern writes a result of errortext.Pattern.
func pattern(text string) template.HTML {
	return template.HTML(strings.ReplaceAll(string(code(text)), "…", `<span class="gap">…</span>`))
}

func (v *visit) command(c operate.Command) template.HTML {
	flags := ""
	if v.config.Flags != "" {
		flags = " " + v.config.Flags
	}
	return template.HTML(`<code class="command">` + escape(c.Line(flags)) + "</code>")
}

// clock writes a time in UTC, with its date unless that is today.
func (v *visit) clock(t time.Time) template.HTML { return v.clockAs(time.TimeOnly, t) }

func (v *visit) clockAs(layout string, t time.Time) template.HTML {
	t = t.UTC()
	if t.IsZero() {
		return ""
	}
	if t.Format(time.DateOnly) != v.now.UTC().Format(time.DateOnly) {
		layout = time.DateTime
	}
	return template.HTML(`<time datetime="` + t.Format(time.RFC3339Nano) + `">` + v.digits.Replace(t.Format(layout)) + "</time>")
}

func (v *visit) age(t time.Time) string { return v.duration(v.now.Sub(t).Truncate(time.Second)) }

// A look is how a state is shown: never by its colour alone.
type look struct{ word, icon, class string }

var looks = map[string]look{
	"applied":     {tr("Applied"), "ok", "plain"},
	"sent":        {tr("Sent"), "ok", "plain"},
	"parked":      {tr("Parked"), "clock", "wait"},
	"waiting":     {tr("Waiting"), "clock", "wait"},
	"failing":     {tr("Failing"), "warn", "wait"},
	"outdated":    {tr("Skipped as outdated"), "ok", "plain"},
	"unclaimed":   {tr("No claim yet"), "clock", "wait"},
	"dead":        {tr("Dead"), "dead", "dead"},
	"discarded":   {tr("Discarded"), "minus", "muted"},
	"gone":        {tr("No claim kept"), "minus", "muted"},
	"unknown":     {tr("Unknown"), "ask", "doubt"},
	"failed":      {tr("Failed"), "dead", "dead"},
	"begun":       {tr("Begun"), "clock", "wait"},
	"answered":    {tr("Answered"), "clock", "wait"},
	"running":     {tr("Running"), "ok", "plain"},
	"paused":      {tr("Paused"), "pause", "wait"},
	"self-paused": {tr("Paused itself"), "pause", "dead"},
	"unhealthy":   {tr("Unhealthy"), "warn", "dead"},
	"stopped":     {tr("Stopped"), "minus", "muted"},
	"silent":      {tr("No sign of life"), "warn", "wait"},
	"no-worker":   {tr("No worker"), "warn", "wait"},
	"zero":        {tr("Scaled to zero"), "minus", "muted"},
	"idle":        {tr("No reports"), "minus", "muted"},
	"ok":          {tr("Passed"), "ok", "plain"},
	"skipped":     {tr("Not checked"), "minus", "muted"},
	"warning":     {tr("Warning"), "warn", "wait"},
	"problem":     {tr("Problem"), "dead", "dead"},
}

func (v *visit) state(name string) template.HTML {
	l, ok := looks[name]
	if !ok { // of a later release
		l = look{name, "ask", "muted"}
	}
	return template.HTML(`<span class="state `+l.class+`">`) + icon(l.icon) + template.HTML(escape(v.s(l.word))) + "</span>"
}

// reasonTexts explain why a message is held.
var reasonTexts = map[string]string{
	yekbar.ReasonDelayed:     tr("It failed, and waits for its next attempt"),
	yekbar.ReasonBehindKey:   tr("It waits for an earlier message of its ordering key"),
	yekbar.ReasonReplayed:    tr("A person has replayed it"),
	yekbar.ReasonPlanned:     tr("A transaction has planned this call"),
	yekbar.ReasonTimer:       tr("A transaction has set this timer"),
	yekbar.ReasonNearLimit:   tr("The broker would soon have given it up"),
	yekbar.ReasonMadeWay:     tr("It held up the acknowledgements of later messages"),
	yekbar.ReasonSlowTenant:  tr("It waits because other messages of its tenant hang"),
	yekbar.ReasonAttempts:    tr("It failed as often as the worker allows"),
	yekbar.ReasonPermanent:   tr("The handler said that a retry doesn’t help"),
	yekbar.ReasonConflict:    tr("The ID was used before, with another payload, type or origin"),
	yekbar.ReasonIdentity:    tr("The message has no usable ID"),
	yekbar.ReasonUndecodable: tr("The delivery could not be decoded"),
	yekbar.ReasonCrash:       tr("Processes ended while they handled it"),
	yekbar.ReasonBoundary:    tr("The handler left its transaction, so a part of its change may be committed"),
	yekbar.ReasonBeyond:      tr("It is older than the claims that are kept, so it may have been applied"),
	yekbar.ReasonUnknown:     tr("The call may have been made"),
}

func (v *visit) reason(heldAs string) string {
	if text, ok := reasonTexts[heldAs]; ok {
		return v.s(text)
	}
	return heldAs
}

// reasonName translates the name that the commands have for a reason.
func (v *visit) reasonName(heldAs string) string { return v.s(heldAs) }
