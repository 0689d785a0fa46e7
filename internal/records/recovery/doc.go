// Package recovery has the records that yekbar recover and yekbar pause --all share with the
// workers: the [State] of both commands, the [Alarm] of a restore, and the [Mark] of a call that the
// database may have forgotten. [PauseKind.Replaces] decides which pause wins if two of them meet.
//
// Each state is the newest of its entries in the audit log. So it needs no table, and goes
// back in time together with the pauses that it describes.
package recovery
