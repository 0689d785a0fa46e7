package abilities_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A wrapper has one ability of its own.
type wrapper struct {
	storage.RateStore
	inner any
}

func (w *wrapper) Unwrap() any { return w.inner }

func TestEachAbilityComesFromTheOutermostStoreThatHasIt(t *testing.T) {
	inner := memstore.New()
	outer := &wrapper{inner: inner}
	can := abilities.Of(outer)
	if can.Rates != outer || can.Holding != inner || can.Migrator != nil {
		t.Errorf("Rates is %T, Holding is %T and Migrator is %T; want the wrapper, the memstore and nil", can.Rates, can.Holding, can.Migrator)
	}
}

func TestAMissingAbilityIsNamed(t *testing.T) {
	can := abilities.Of(&wrapper{})
	if _, err := abilities.Need(can.Rates); err != nil {
		t.Errorf("Need returned %v for an ability that the store has", err)
	}
	_, retention := abilities.Need(can.Retention)
	_, standby := abilities.Need(can.Standby)
	_, eraser := can.Eraser()
	for want, err := range map[string]error{
		"this store can't prune claims":        retention,
		"this store is no yekbar.StandbyStore": standby,
		"*abilities_test.wrapper can't erase":  eraser,
	} {
		if !errors.Is(err, yekbar.ErrUnsupported) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want ErrUnsupported with %q", err, want)
		}
	}
}
