// Package errorclass says what an error code of a database means for a message: whether the
// message is to blame, or a passing conflict, an outage, or the database's setup.
package errorclass
