package storetest

import (
	"errors"
	"reflect"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// feature returns the store as the interface T of a declared feature. If the
// feature is not declared, it skips the check.
func feature[T any, Tx any](e *env[Tx], declared bool, name string) T {
	e.Helper()
	e.need(declared, name)
	s, ok := yekbar.Find[T](e.Store)
	if !ok {
		e.Fatalf("the store declares Features.%s, but does not implement %T", name, new(T))
	}
	return s
}

// optional returns the store as the interface T, which Features doesn't
// declare. If the store doesn't implement it, the check is skipped.
func optional[T any, Tx any](e *env[Tx]) T {
	e.Helper()
	s, ok := yekbar.Find[T](e.Store)
	if !ok {
		e.lacks(reflect.TypeFor[T]().String())
	}
	return s
}

func (e *env[Tx]) holding() yekbar.HoldingStore {
	e.Helper()
	return feature[yekbar.HoldingStore](e, e.features.Holding, "Holding")
}

func (e *env[Tx]) attempts() yekbar.AttemptStore {
	e.Helper()
	return feature[yekbar.AttemptStore](e, e.features.Attempts, "Attempts")
}

func (e *env[Tx]) operator() yekbar.OperatorStore {
	e.Helper()
	return feature[yekbar.OperatorStore](e, e.features.Operator, "Operator")
}

func (e *env[Tx]) retention() yekbar.RetentionStore {
	e.Helper()
	return feature[yekbar.RetentionStore](e, e.features.Retention, "Retention")
}

func (e *env[Tx]) registry() yekbar.RegistryStore {
	e.Helper()
	return feature[yekbar.RegistryStore](e, e.features.Registry, "Registry")
}

func (e *env[Tx]) positions() yekbar.PositionStore {
	e.Helper()
	return feature[yekbar.PositionStore](e, e.features.Positions, "Positions")
}

func featureChecks[Tx any]() []check[Tx] {
	return []check[Tx]{{name: "the store has exactly the features that it declares", run: declaredFeatures[Tx]}}
}

func declaredFeatures[Tx any](e *env[Tx]) {
	e.wantAllAbilities()
	f := e.features
	wantDeclared(e, f.Attempts, "Attempts", func(s yekbar.AttemptStore) error {
		_, err := s.AddFailure(e.ctx, suite, "m-1", "failure")
		return err
	})
	wantDeclared(e, f.Operator, "Operator", func(s yekbar.OperatorStore) error {
		return s.SetPaused(e.ctx, suite, true, someone)
	})
	wantDeclared(e, f.Retention, "Retention", func(s yekbar.RetentionStore) error {
		_, err := s.Watermark(e.ctx, suite, time.Hour)
		return err
	})
	wantDeclared(e, f.Registry, "Registry", func(s yekbar.RegistryStore) error {
		return s.Register(e.ctx, yekbar.Registration{Consumer: suite})
	})
	wantDeclared(e, f.Positions, "Positions", func(s yekbar.PositionStore) error {
		return s.SavePositions(e.ctx, suite, map[string]string{"p": "1"})
	})
	wantDeclared(e, f.Effects, "Effects", func(s storage.EffectStore) error {
		_, _, err := s.BeginCall(e.ctx, suite, "m-1", 0)
		return err
	})
	wantDeclared(e, f.Effects, "Effects", func(s storage.EffectOperator) error {
		_, err := s.FindCalls(e.ctx, suite, []string{"m-1"})
		return err
	})
}

// wantDeclared checks that the store implements T if it declares the feature.
// Otherwise it must not implement T, or use must return ErrUnsupported.
func wantDeclared[T any, Tx any](e *env[Tx], declared bool, name string, use func(T) error) {
	e.Helper()
	s, ok := yekbar.Find[T](e.Store)
	switch {
	case declared && !ok:
		e.Errorf("the store declares Features.%s, but does not implement %T", name, new(T))
	case !declared && ok:
		if err := use(s); !errors.Is(err, yekbar.ErrUnsupported) {
			e.Errorf("the store implements %T without declaring Features.%s: a call returned %v, want ErrUnsupported", new(T), name, err)
		}
	}
}
