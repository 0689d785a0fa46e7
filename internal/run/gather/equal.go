package gather

import (
	"context"
	"slices"
)

// Once returns a Sender for a request without arguments. All callers get the same answer, so
// they must copy it before they change it.
func Once[Answer any](ask func(context.Context) (Answer, error)) Sender[struct{}, Answer] {
	return OnceEach(func(ctx context.Context, _ struct{}) (Answer, error) { return ask(ctx) })
}

// OnceEach is like [Once], and calls ask once for each different question.
func OnceEach[Question comparable, Answer any](ask func(context.Context, Question) (Answer, error)) Sender[Question, Answer] {
	return func(ctx context.Context, questions []Question) (_ []Answer, err error) {
		answers := make([]Answer, len(questions))
		for i, q := range questions {
			if first := slices.Index(questions, q); first < i {
				answers[i] = answers[first]
			} else if answers[i], err = ask(ctx, q); err != nil {
				return nil, err
			}
		}
		return answers, nil
	}
}
