package coretest

import (
	"testing"

	"github.com/yekbar-go/yekbar"
)

func TestClaimTx(t *testing.T) {
	f := newFakeStore()
	tx := &fakeTx{of: f}
	r, err := yekbar.ClaimTx(t.Context(), f, tx, "http", message("1"))
	if err != nil || r.Outcome != yekbar.Applied {
		t.Fatalf("%+v, %v", r, err)
	}
	for _, do := range tx.commit {
		do()
	}
	if r, err := yekbar.ClaimTx(t.Context(), f, &fakeTx{of: f}, "http", message("1")); err != nil || r.Outcome != yekbar.Duplicate {
		t.Errorf("%+v, %v", r, err)
	}
	if _, err := yekbar.ClaimTx(t.Context(), f, &fakeTx{of: f}, "http", &yekbar.Message{ID: "1", Payload: []byte("other")}); !yekbar.IsPermanent(err) {
		t.Errorf("conflict: %v", err)
	}
	if _, err := yekbar.ClaimTx(t.Context(), f, &fakeTx{of: f}, "", message("2")); err == nil {
		t.Error("an empty consumer name was accepted")
	}
	if _, err := yekbar.ClaimTx(t.Context(), f, &fakeTx{of: f}, "http", message("")); !yekbar.IsPermanent(err) {
		t.Errorf("no ID: %v", err)
	}
}
