// Package recipes has the code for consuming that the manual tells people to copy. Its tests
// run each recipe in real processes, under kills, a shutdown, copies and a conflict.
package recipes
