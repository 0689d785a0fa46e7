// Package chosenids finds two messages whose handlers choose the same ID for an effect or an
// outbox message. The two outputs would count as one, and one of them would be lost.
//
// An ID such as that of an order may be shared on purpose. But a handler may also borrow m.ID, the
// transport's ID of its own message. That ID alone doesn't identify a message: two sources can
// send the same one, and with yekbar.Config.ID it can be empty.
//
// If the chosen ID is exactly m.ID, the second handler fails. An ID that only contains m.ID may do
// so by chance, as when event 7 plans "welcome/7". That case gets a warning.
package chosenids
