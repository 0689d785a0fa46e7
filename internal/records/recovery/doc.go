// Package recovery has what yekbar recover and yekbar pause --all share with the workers:
// the state of both commands, and the mark of a call that the database may have forgotten.
//
// Each state is the newest of its entries in the audit log. So it needs no table, and goes
// back in time together with the pauses that it describes.
package recovery
