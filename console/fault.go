package console

import (
	"html/template"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/errorkind"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// This file writes errors. Their texts may quote a message, so only users with SeeData see them.
// The others see what Yekbar knows by itself: see package errorkind.

// fault writes a stored error as this user may see it. Every such error on a page comes through here.
func (v *visit) fault(stored string) template.HTML {
	if v.user.SeeData || stored == "" {
		return code(plain.Unstamped(stored))
	}
	return v.facts(errorkind.Stored(stored))
}

// ownFault is fault for an error of the console. It may have the address of a server, or a value.
func (v *visit) ownFault(err error) template.HTML {
	if v.user.SeeData {
		return code(err.Error())
	}
	return v.facts(errorkind.Of(err))
}

var kindTexts = map[errorkind.Kind]string{
	errorkind.Panic:       tr("Panic"),
	errorkind.Timeout:     tr("Timeout"),
	errorkind.Unfit:       tr("The database doesn’t fit the handler"),
	errorkind.Unavailable: tr("A server is unavailable"),
	errorkind.Database:    tr("Database error"),
	errorkind.NoRows:      tr("A query found no row"),
	errorkind.TooFewRows:  tr("A statement changed too few rows"),
	errorkind.OpenRows:    tr("Rows were left open"),
	errorkind.Unreadable:  tr("Unreadable content"),
	errorkind.TooLarge:    tr("Too large"),
	errorkind.Unroutable:  tr("No route"),
	errorkind.Network:     tr("Network error"),
	errorkind.TLS:         tr("TLS error"),
	errorkind.HTTP:        tr("HTTP status"),
	errorkind.SMTP:        tr("SMTP status"),
	errorkind.Conflict:    reasonTexts[yekbar.ReasonConflict],
	errorkind.NoID:        reasonTexts[yekbar.ReasonIdentity],
	errorkind.Crash:       reasonTexts[yekbar.ReasonCrash],
}

func (v *visit) facts(f errorkind.Facts) template.HTML {
	text := v.t("Text hidden")
	if f.Kind != "" {
		text = v.t(kindTexts[f.Kind])
	}
	if f.Code != "" {
		text += " " + code(f.Code)
	}
	if f.Place != "" {
		text = v.t("{0} at {1}", text, code(f.Place))
	}
	return "<span>" + text + "</span>"
}
