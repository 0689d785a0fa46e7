package stack

import (
	"strings"
	"testing"
)

func TestThePlaceIsInTheUsersCode(t *testing.T) {
	const (
		head = "goroutine 7 [running]:\nruntime/debug.Stack()\n\truntime/debug/stack.go:26 +0x5e\npanic({0x1?, 0x2?})\n\truntime/panic.go:8 +0x1\n"
		std  = "math/big.(*Int).Quo(0x4711)\n\t/go/src/math/big/int.go:3 +0x1\n"
		lib  = "lib.example/money.Div[...](...)\n\tlib.example/money@v1.0.0/div.go:9\n"
		own  = "main.(*shop).split.func1({0x4711, 0x2})\n\tC:/my code/shop.go:42 +0x1\n"
		ours = yekbarModule + ".callHere()\n\tguard.go:5 +0x1\n"
		tail = "created by main.main in goroutine 1\n\tmain.go:1 +0x1\n"
	)
	for calls, want := range map[string]string{
		std + own + ours:        "main.shop.split.func1 (shop.go:42)",
		ours + own + lib + ours: "main.shop.split.func1 (shop.go:42)",
		std + lib + own + ours:  "main.shop.split.func1 (shop.go:42) in money.Div (div.go:9)",
		std + lib + ours:        "money.Div (div.go:9)",
		std + ours:              "yekbar.callHere (guard.go:5)",
		"":                      "",
	} {
		s := Parse([]byte(head + calls + tail))
		if got := s.PanicPlace(); got != want || strings.Contains(s.String(), "4711") {
			t.Errorf("got %q, want %q and no arguments:\n%s", got, want, s)
		}
	}
}

func TestTheCallerOfAStoreIsNotItsHandler(t *testing.T) {
	driver := call{"lib.example/orm.Rows", "orm.go:9"}
	handler := call{"main.reserve", "shop.go:42"}
	store := call{yekbarModule + "/store/sqlstore.(*transaction).run", "transaction.go:5"}
	caller := call{"main.main", "main.go:1"}
	if got := (Stack{driver, handler, store, caller}).HandlersPlace(); got != "main.reserve (shop.go:42)" {
		t.Errorf("the place is %q, want the handler's", got)
	}
	if got := (Stack{driver, store, caller}).HandlersPlace(); got != "" {
		t.Errorf("the place is %q, want none", got)
	}
}
