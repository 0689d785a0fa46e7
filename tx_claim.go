package yekbar

import (
	"context"
	"fmt"
)

// ClaimTx claims m for a consumer in a transaction of your own, without a
// [Consumer]:
//
//   - Applied: the claim is new. Make the change and commit.
//   - Duplicate: the message was applied before. Change nothing and roll back.
//   - an error: roll back.
//
// It uses m.Identity, and compares m.Fingerprint, the type and the origin. While another
// transaction holds the claim, it waits up to 1 s and then returns ErrInFlight.
//
// The isolation level is yours. If you write back what you have read, read it with FOR UPDATE.
//
// With a synchronous standby, call AwaitStandby of [StandbyStore] before you
// acknowledge a duplicate.
//
// Usually a Consumer begins the transaction, and its [Handler] gets it as an argument. Use ClaimTx
// only if your own code must begin and commit the transaction.
func ClaimTx[Tx any](ctx context.Context, s Store[Tx], tx Tx, consumer string, m *Message) (Result, error) {
	if p := nameProblem(consumer); p != "" {
		return Result{}, fmt.Errorf("yekbar: the consumer's name %s", p)
	}
	c := &Consumer[Tx]{name: consumer, store: s, config: Config{}.withDefaults()}
	return c.ClaimTx(ctx, tx, m)
}

// ClaimTx is the function [ClaimTx] with the consumer's name, store and Config, such as its ID
// and Scope. It doesn't call the handler, and ignores Config.Entity.
func (c *Consumer[Tx]) ClaimTx(ctx context.Context, tx Tx, m *Message) (Result, error) {
	it, err := c.newItem(ctx, m)
	if err != nil {
		return Result{}, err
	}

	// The caller will apply the message even if Config.Ignore matches it. So it needs the claim of
	// a wanted message.
	it.skip = nil

	got, err := c.claimIn(ctx, tx, it)
	if err != nil {
		return Result{}, c.explain(it, err)
	}
	c.setResult(it, got, nil)
	return it.answer()
}

// claimIn writes the claims of an item in the caller's transaction, and checks its tenant.
func (c *Consumer[Tx]) claimIn(ctx context.Context, tx Tx, it *item) (Claimed, error) {
	session, err := c.store.Bind(tx)
	if err != nil {
		return Claimed{}, err
	}

	// If an ignored message has the claim, a second call replaces it; see ignored.go.
	got, err := claimFormer(ctx, session, it.claim)
	if err == nil && it.mayReplace(got) {
		it.claim.replace(got.Result)
		got, err = claimFormer(ctx, session, it.claim)
	}
	if err != nil || !got.Fresh {
		return got, err
	}

	// The caller may be a handler that claims its message's former ID. The handler's own claim may
	// then be the plain key, and must not make the message a duplicate.
	cause, _ := CauseFrom(ctx)
	ownsPlainKey := cause.Consumer == c.name && cause.MessageID == it.plainKey
	if it.plainKey != "" && !ownsPlainKey {
		if err := it.claimPlainKey(ctx, session, &c.config); err != nil {
			return got, err
		}
	}

	if it.earlier == nil && c.config.CheckTenant != nil {
		call := c.config.describeCall("Config.CheckTenant", it.message, c.config.Timeout)
		c.hangs.Run(call, func() { err = c.config.checkTenant(ctx, it.shown) })
	}
	return got, err
}
