// Package install follows docs/install.md, the tutorial, docs/restore.md and the examples'
// pages to the letter. It reads the commands from the pages, and runs them in a user's empty
// folder.
package install
