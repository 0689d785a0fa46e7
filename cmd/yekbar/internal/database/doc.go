// Package database opens the database that --database names. It explains waits for
// locks, so that a person knows what to do about them.
package database
