// Package advice follows Yekbar's own advice, where that needs no server.
//
// A row of its tables causes one refusal at a start, one lasting warning, or one failed check
// of yekbar doctor. Then it does what the message says. Soon after that, the log, doctor and
// the console must be quiet, and each order must have taken effect once.
//
// The rows deploy a small shop in virtual time, with memstore and membroker. Begin with
// row_test.go. With -v, each row prints its message.
package advice
