// Package textfile checks that a file is text in UTF-8, or JSON. Its errors name the line and the
// column, and say what to do.
package textfile
