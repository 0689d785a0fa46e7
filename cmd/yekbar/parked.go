package main

import (
	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
)

type parkedCommands struct {
	List parkedListCommand `cmd:"" help:"List parked messages, newest first."`
	Show parkedShowCommand `cmd:"" help:"Show a parked message with its errors and payload."`
	Now  parkedNowCommand  `cmd:"" help:"Retry parked messages now."`
}

type parkedListCommand struct{ listFlags }

// Help returns what --help prints below the summary.
func (parkedListCommand) Help() string {
	return `The database keeps parked messages until their next attempt. The list prints each message's ID, why it is parked, when it is due, its attempts and its last error. IDs are quoted so that you can paste them into a shell.

` + terminal.ReasonsHelp(yekbar.StateParked) + `

` + listFields + `

Examples:

    yekbar parked list
    yekbar parked list inventory --held-as behind-key

` + exitStatuses
}

// Run prints the list.
func (c *parkedListCommand) Run(p *program) error { return c.list(p, yekbar.StateParked) }

type parkedShowCommand struct{ showFlags }

// Help returns what --help prints below the summary.
func (parkedShowCommand) Help() string {
	return showHelp + `

` + showFields + `

Examples:

    yekbar parked show inventory 0198c5f2-7a1e

` + exitStatuses
}

// Run prints the message.
func (c *parkedShowCommand) Run(p *program) error { return c.show(p, yekbar.StateParked) }

type parkedNowCommand struct{ chooseFlags }

// Help returns what --help prints below the summary.
func (parkedNowCommand) Help() string {
	return `A worker makes the next attempt within seconds, instead of at the time that is set for it. A message that waits for an earlier message of its ordering key keeps waiting.

A timer that you name fires at once, even if a message that would cancel it still waits in the broker. --all leaves out the timers that have not fired yet.

` + manyHelp + `

` + eachFields + `

Examples:

    yekbar parked now inventory 0198c5f2-7a1e --reason 'the price service is back'
    yekbar parked now inventory --all --reason 'the price service is back'

` + exitStatuses
}

// Run makes the messages due now.
func (c *parkedNowCommand) Run(p *program) error { return c.change(p, (*session).PlanDue) }
