package main

import (
	"slices"
	"strings"
	"testing"
)

// In this package, exactly the names that contain Bad have an internal type in their signature.
const leakyPackage = `package shop

import "example.com/shop/internal/cart"

func BadParameter(...cart.Item)          {}
func BadResult() map[string][]*cart.Item { return nil }
func BadKey(map[cart.Size]bool)          {}
func BadCallback(func(chan cart.Item))   {}
func BadArgument(List[cart.Item])        {}
func BadConstraint[T cart.Size | bool]() {}
func BadThroughHiddenType() *hidden      { return nil }

const BadConstant cart.Size = 1

var BadVariable struct{ Item cart.Item }

type (
	BadAlias     = cart.Item
	BadSlice     []cart.Item
	BadEmbedding interface{ cart.Counter }
	BadPromotion struct{ fields }

	List[T any] struct{ Next *List[T] }
	Size        cart.Size
	Reader      interface{ BadRead() cart.Item }
	Store       struct {
		BadField cart.Item
		item     cart.Item
	}

	fields struct{ Item cart.Item }
	hidden struct{ Next *hidden }
)

func (*Store) BadMethod(cart.Item) {}
func (*Store) add(cart.Item)       {}
func (*hidden) Add(cart.Item)      {}

func Open(any, Size) (*Store, error) { return nil, nil }
func open(cart.Item)                 {}
`

func TestInternalTypesAreFound(t *testing.T) {
	const imports = `; import "example.com/shop/internal/cart"; `
	root := t.TempDir()
	writeFiles(t, root, shop)
	writeFiles(t, root, map[string]string{
		"shop.go":               leakyPackage,
		"internal/cart/cart.go": "package cart; type Item struct{}; type Size int; type Counter interface{ Count() }; func Add(Item) {}",
		"leaf/leaf.go":          "package leaf" + imports + "func BadInAnotherModule(cart.Item) {}",
		"cmd/shop/p/all.go":     "package p" + imports + "func OfTheProgram(cart.Item) {}",
	})

	leaks, err := findLeaks(t.Context(), root, "example.com/shop")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, l := range leaks {
		got = append(got, strings.TrimPrefix(l.name, "shop."))
	}
	want := []string{
		"BadAlias", "BadArgument", "BadCallback", "BadConstant", "BadConstraint", "BadEmbedding", "BadKey",
		"BadParameter", "BadPromotion.fields", "BadResult", "BadSlice", "BadThroughHiddenType", "BadVariable",
		"Reader.BadRead", "Store.BadMethod", "Store.BadField", "leaf.BadInAnotherModule",
	}
	if !slices.Equal(got, want) {
		t.Errorf("found\n%q, want\n%q", got, want)
	}
}

func TestALeakIsRefused(t *testing.T) {
	if err := refuseLeaks(nil); err != nil {
		t.Errorf("no leak was refused: %v", err)
	}

	added := leak{"store/sqlstore.Store.WriteSettings", "settings.Settings"}
	if err := refuseLeaks([]leak{added}); err == nil || !strings.Contains(err.Error(), added.name) {
		t.Errorf("a leak returned error %v, want one that names it", err)
	}
}
