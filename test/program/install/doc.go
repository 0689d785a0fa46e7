// Package install follows docs/start/install.md, the tutorial, docs/runbooks/restore.md and the examples'
// pages to the letter. It reads the commands from the pages, and runs them in a user's empty
// folder.
package install
