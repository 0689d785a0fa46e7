// Package manual follows a page of the manual as a reader does. It runs the commands that the page
// shows, and compares what they print with the page.
//
// A block marked "console" is a transcript. A line that begins with "$ " is a command, and the lines
// up to the next command are its output. A backslash at the end of a line continues the command.
// The test names each command by its first words, in the order of the page. Between the commands it
// does what the prose describes, such as starting a service:
//
//	page := manual.Open(t, "docs/consume/retries.md")
//	shop := manual.NewShop(t, page)
//	app, source := shop.Service()
//	app.Consume("inventory", source, yekbar.JSON(takeStock))
//	shop.Start(app)
//	page.Run("go run ./send")
//	page.Shows("the message failed", shop.Log)
//	page.Await("yekbar dead causes")
//
// The test fails if it leaves a command out. A block marked "text" is an excerpt of a log or of other
// output, which [Page.Shows] checks.
//
// # How output is compared
//
// Words must be equal, but spacing doesn't count. Neither do values that change with each run: times,
// durations, ports and random IDs. On the page, three dots stand for any text.
//
// # Writing a transcript
//
// Write the commands without output, and run the test with the flag -draft. It then waits only a few
// seconds at each step, and prints what you must paste into the page.
package manual
