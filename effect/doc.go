// Package effect makes calls to other systems that a database transaction can't
// undo: it charges a card, sends an e-mail or tells another service.
//
// A transaction plans an effect. If it commits, a worker makes the call, stores what
// the destination answered, and makes the change that follows from the answer:
//
//	app := service.New(store)
//	charges := app.Effect("charge-card", charge, paid, effect.Config{Repeat: 23 * time.Hour})
//	app.Consume("orders", source, takeOrder)
//	return app.Run(ctx)
//
//	func takeOrder(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error { // a handler
//		_, err := tx.Exec(ctx, `INSERT INTO orders …`)
//		if err != nil {
//			return err
//		}
//		return charges.Plan(ctx, tx, &yekbar.Message{Payload: m.Payload}) // Yekbar derives its ID
//	}
//
//	func charge(ctx context.Context, c *effect.Call) ([]byte, error) { // outside any transaction
//		return payments.Charge(ctx, c.Key, c.Payload)
//	}
//
//	func paid(ctx context.Context, tx pgx.Tx, c *effect.Call, answer []byte) error {
//		_, err := tx.Exec(ctx, `UPDATE orders SET payment = $1 …`, answer)
//		return err
//	}
//
// The package service is the usual way to make an effect and run its worker. Use [New] and
// [Effect.Worker] instead if your program starts and stops each part itself. A process that
// only plans effects needs only [New].
//
// [HTTP] is a ready DoFunc for a destination that takes a request with an idempotency key.
// [Effect.PlanJSON], [DoJSON] and [ThenJSON] work with Go values in place of bytes.
//
// # At most once, or at least once
//
// When a call gets no answer, or the process crashes before the answer is stored, nobody knows
// whether the call took effect. No library can change that. But a worker records each call before
// it makes it, so the next worker knows of the doubt. What helps depends on the destination:
//
//   - It remembers idempotency keys for some time, as payment providers do. Set
//     Config.Repeat to a shorter time. The call is repeated with the same key, and
//     the destination takes care that it counts once.
//   - It can be asked, for example for the charge of an order. Set Config.Ask.
//   - Neither, as with e-mail. With the zero Config a call is never repeated. If its
//     outcome is unclear, the effect is dead with the reason yekbar.ReasonUnknown,
//     until a person decides: yekbar effects list shows these effects, and yekbar
//     effects resolve settles one.
//   - A repeat does no harm. Set Config.Repeat to Forever.
//
// # Words
//
// An effect is planned by a transaction and performed by a worker. To perform it, the
// worker calls a DoFunc, which makes the call, and then a ThenFunc with the answer. A
// call is unclear if it may have taken effect and no answer is known.
package effect
