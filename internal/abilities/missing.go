package abilities

import (
	"cmp"
	"fmt"
	"reflect"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/erasure"
	"github.com/yekbar-go/yekbar/internal/records/destinations"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/trail"
)

// Need returns a field of a Set, or yekbar.ErrUnsupported if the field is nil.
func Need[T any](ability T) (T, error) {
	if any(ability) != nil {
		return ability, nil
	}
	t := reflect.TypeFor[T]()
	return ability, fmt.Errorf("%w: this store %s", yekbar.ErrUnsupported, cmp.Or(lacks[t], "is no "+t.String()))
}

// lacks completes "this store …" in an operator's words.
var lacks = map[reflect.Type]string{
	reflect.TypeFor[yekbar.HoldingStore]():    "holds no messages",
	reflect.TypeFor[yekbar.RetentionStore]():  "can't prune claims",
	reflect.TypeFor[yekbar.RegistryStore]():   "doesn't know the consumers' subscriptions",
	reflect.TypeFor[yekbar.EntityStore]():     "keeps no versions of entities",
	reflect.TypeFor[storage.MinuteStore]():    "keeps no figures of workers",
	reflect.TypeFor[settings.Store]():         "doesn't remember the consumers' settings",
	reflect.TypeFor[storage.EffectOperator](): "doesn't support effects",
	reflect.TypeFor[yekbar.OperatorStore]():   "doesn't support operators",
	reflect.TypeFor[storage.Surveyor]():       "can't choose discarded messages by their errors",
	reflect.TypeFor[storage.ReplayStore]():    "can't pace, follow or stop a replay",
	reflect.TypeFor[storage.RepeatStore]():    "can't replay messages that may have taken effect already",
	reflect.TypeFor[storage.RestoreStore]():   "keeps no discarded messages",
	reflect.TypeFor[recovery.CallStore]():     "can't mark calls",
	reflect.TypeFor[recovery.RelayStore]():    "can't pause relays",
	reflect.TypeFor[destinations.Store]():     "doesn't remember the destinations of its outbox",
}

// Eraser returns the store's Eraser, or yekbar.ErrUnsupported.
func (s *Set) Eraser() (erasure.Eraser, error) {
	if s.Erasure == nil {
		return nil, fmt.Errorf("%w: %T can't erase messages or let them expire", yekbar.ErrUnsupported, s.store)
	}
	return s.Erasure.Eraser(), nil
}

// Survey returns the store's Surveyor, or one that gets the same answers from whole messages.
// That one needs s.Operator.
func (s *Set) Survey() storage.Surveyor {
	if s.Surveyor == nil {
		return slowSurveyor{store: s.Operator, restores: s.Restores != nil}
	}
	return s.Surveyor
}

// Trail returns the store's Reader, or one without links. That one needs s.Operator.
func (s *Set) Trail() trail.Reader {
	if s.Links == nil {
		return trail.Basic(s.Operator)
	}
	return s.Links.Trail()
}
