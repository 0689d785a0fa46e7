package effect

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/callerror"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
)

// yekbar recover marks the effects that are planned when it finishes. Their ThenFuncs run
// later, and can plan further effects whose calls were also made before the restore. So these
// inherit the mark.

// inheritMark marks a message that the ThenFunc of a marked effect plans.
func inheritMark(ctx context.Context, planned *yekbar.Message) {
	planned.Header.Del(recovery.Header) // a ThenFunc may have copied its call's headers
	if a, ok := ctx.Value(answeredKey{}).(*answered); ok && a.restored != "" {
		planned.Header.Set(recovery.Header, a.restored)
	}
}

// markedAnswer is answer, also for an effect that has the mark.
func (p *performer[Tx]) markedAnswer(ctx context.Context, h *yekbar.HeldMessage) (*answered, error) {
	mark := h.Message.Header.Get(recovery.Header)
	if mark == "" {
		return p.answer(ctx, h)
	}
	found, err := p.effect.can.Calls.FindCalls(ctx, p.Name(), []string{h.MessageID})
	if err != nil {
		return nil, ownRecord(err)
	}
	calls, recorded := found[h.MessageID]
	if !recorded { // it has inherited the mark, and nobody has decided yet
		since, sameKeys := recovery.SameKeysSince(mark)
		store := p.effect.can.CallMarks
		if !sameKeys || store == nil {
			return nil, &callerror.UnclearError{Err: recovery.ErrUnknown, Retry: callerror.Never}
		}
		if err := store.AssumeCalledSince(ctx, p.Name(), h.MessageID, since); err != nil {
			return nil, ownRecord(err)
		}
	}
	bare := *h // the DoFunc may send all headers, and the request must stay the same
	bare.Message.Header = append(yekbar.Header(nil), h.Message.Header...)
	bare.Message.Header.Del(recovery.Header)
	a, err := p.answer(ctx, &bare)
	// If a person has found that the call was not made, then nothing has followed from it.
	if notMade := recorded && calls.Unclear() == 0 && calls.Answer == nil; err == nil && !notMade {
		a.restored = mark
	}
	return a, err
}
