// Package doctor checks everything that Yekbar depends on in a live database and
// broker: the tables, the server's settings, the outbox, the workers. [Examine]
// returns one [Finding] for each check, with what is wrong and how to fix it. It
// changes nothing and prints nothing.
package doctor
