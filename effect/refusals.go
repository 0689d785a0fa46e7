package effect

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/callerror"
	"github.com/yekbar-go/yekbar/internal/records/errorkind"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// This file tells the worker and the operator why a destination refuses calls.

// denials are the HTTP statuses of an expired key or an exhausted quota.
var denials = []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired, http.StatusTooManyRequests}

func denied(err error) error { return mark.As(callerror.ErrDenied, err) }

// describe adds to the error of a call its kind, and whether it is a denial. status is that of
// the call's last HTTP answer, if any.
func describe(err error, status int) error {
	if slices.Contains(denials, status) && IsNotDone(err) && !yekbar.IsPermanent(err) {
		err = denied(err)
	}
	alert, isAlert := remoteAlert(err)
	switch reply := replyOf(err); {
	case isAlert:
		err = errorkind.With(err, errorkind.TLS, 0)
		return minutes.WithKind(err, "the server sends "+alert.Error())
	case errors.As(err, new(*tls.CertificateVerificationError)):
		err = errorkind.With(err, errorkind.TLS, 0)
		return minutes.WithKind(err, "the server's certificate is not valid")
	case reply.Code > 0:
		err = errorkind.With(err, errorkind.SMTP, reply.Code)
		return minutes.WithKind(err, strings.TrimSpace(fmt.Sprintf("SMTP %d %s", reply.Code, statusCode.FindString(reply.Msg))))
	case status >= 300:
		err = errorkind.With(err, errorkind.HTTP, status)
		return minutes.WithKind(err, fmt.Sprintf("HTTP %d %s", status, http.StatusText(status)))
	}
	return err
}

// A statusError is an HTTP status that is no answer.
type statusError struct {
	status int
	chosen bool // HTTP.Statuses has its meaning
}

func (e *statusError) Error() string {
	return fmt.Sprintf("the destination answered %d %s", e.status, http.StatusText(e.status))
}

const (
	// An answer is final if so many earlier calls have got it too, and the first one is old enough
	// to have ended. Until then, 409 may say that it still runs.
	sameAnswers   = 4
	sameAnswerFor = 2 * time.Minute
)

// warnOfSameAnswer warns if the repeats of an unclear call get nowhere. A timeout and the statuses
// from 500 are left out: they may come after the work, so no other meaning is safe.
func (p *performer[Tx]) warnOfSameAnswer(h *yekbar.HeldMessage, calls storage.EffectCalls, err error) {
	var answer *statusError
	if !errors.As(err, &answer) || IsNotDone(err) || answer.chosen || answer.status < 300 || answer.status >= 500 || answer.status == http.StatusRequestTimeout {
		return
	}
	differs := func(stored string) bool { return !strings.Contains(stored, answer.Error()) } // only texts are stored
	if n := len(h.Errors); n < sameAnswers || slices.ContainsFunc(h.Errors[n-sameAnswers:], differs) || calls.Now.Sub(calls.BegunAt) < sameAnswerFor {
		return
	}
	p.warnings.Saw(p.log, yekbar.Warning{
		Text: answer.Error() + " to the same call again and again; that status counts as unclear, so the repeats go on",
		Mend: fmt.Sprintf("look up %d in the provider's manual, and set effect.HTTP.Statuses: for a decline, use AsAnswer", answer.status),
	}, "message", h.MessageID)
}
