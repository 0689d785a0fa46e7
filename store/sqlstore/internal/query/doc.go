// Package query has the tools that sqlstore and its parts share: it writes statements for each
// database, runs them through an interface, and scans their rows.
//
// Write each placeholder as ?, for every database.
package query
