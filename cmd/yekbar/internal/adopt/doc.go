// Package adopt turns the rows of another inbox into claims, so that Yekbar
// doesn't apply again what an older consumer has processed. The inbox is a
// table, made by another library or by hand, or a file that was exported from
// one.
//
// [Import] is the command yekbar import. A [Table] describes the inbox and
// reads its rows; [Table.Load] makes a table of a file; [Run] turns rows into claims.
package adopt
