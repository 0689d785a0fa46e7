package sqlstore

import (
	"runtime/debug"
	"testing"
)

func TestOnlyAProgramWithDBResolverAndWithoutGormyekbarIsWarned(t *testing.T) {
	gorm := &debug.Module{Path: "gorm.io/gorm"}
	resolver := &debug.Module{Path: "gorm.io/plugin/dbresolver"}
	session := &debug.Module{Path: "github.com/yekbar-go/yekbar/gormyekbar"}
	if resolverMayEscape([]*debug.Module{gorm}) || resolverMayEscape([]*debug.Module{gorm, resolver, session}) {
		t.Error("a safe program is warned")
	}
	if !resolverMayEscape([]*debug.Module{gorm, resolver}) {
		t.Error("a program with dbresolver and without gormyekbar is not warned")
	}
}
