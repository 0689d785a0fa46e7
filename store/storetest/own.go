package storetest

import (
	"reflect"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/abilities"
)

// ownStores has the packages of Yekbar's own stores, with the abilities that each may lack.
// Without any other ability such a store fails, because nobody notices a skipped check.
var ownStores = map[string][]string{
	"pgxstore": {"abilities.ShardStore"}, // Vitess has only MySQL
	"sqlstore": {"yekbar.UndoSession"},   // it queues no statements
	"memstore": { // it has no database
		"Features.Durable", "Features.Statements", "yekbar.StatementStore", "storage.Migrator",
		"yekbar.Checker", "yekbar.StandbyStore", "minutes.RiskStore", "abilities.SQLStore", "abilities.ShardStore", "abilities.PoolStore",
		"abilities.GlanceStore", "headstart.Store",
	},
}

// mayLack reports whether the store passes the suite without an ability.
func (e *env[Tx]) mayLack(ability string) bool {
	if ability == "Features.LockWait" && e.fixture.Dialect == "sqlite" { // it has one writer
		return true
	}
	t := reflect.TypeOf(e.Store)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	name, ours := strings.CutPrefix(t.PkgPath(), reflect.TypeFor[yekbar.Features]().PkgPath()+"/store/")
	allowed, listed := ownStores[name]
	return !ours || !listed || slices.Contains(allowed, ability)
}

const lostAbility = "%T lacks %s; add it to the store, or to the exceptions in store/storetest/own.go"

// lacks ends a check that needs an ability which the store doesn't have.
func (e *env[Tx]) lacks(ability string) {
	e.Helper()
	if !e.mayLack(ability) {
		e.Fatalf(lostAbility, e.Store, ability)
	}
	e.Skipf("the store lacks %s", ability)
}

// wantAllAbilities also covers the features and abilities that no check needs.
func (e *env[Tx]) wantAllAbilities() {
	var missing []string
	for _, field := range zeroFields(e.features) {
		missing = append(missing, "Features."+field.Name)
	}
	for _, field := range zeroFields(*abilities.Of(e.Store)) {
		missing = append(missing, field.Type.String())
	}
	for _, ability := range slices.DeleteFunc(missing, e.mayLack) {
		e.Errorf(lostAbility, e.Store, ability)
	}
}

func zeroFields[T yekbar.Features | abilities.Set](all T) []reflect.StructField {
	v := reflect.ValueOf(all)
	return slices.DeleteFunc(reflect.VisibleFields(v.Type()), func(f reflect.StructField) bool {
		return !v.FieldByIndex(f.Index).IsZero()
	})
}
