// Package browser drives a real Chromium in tests, as a person at a keyboard does.
//
//	page := browser.Start(t).NewPage(t, browser.Options{})
//	page.Open(url)
//	page.TabTo("input[name=reason]", "")
//	page.Type("the articles were imported")
//	page.Submit()
//	page.WaitText("10 of 10")
//
// A script error or a violation of the Content-Security-Policy fails the test.
//
// It speaks the few commands of the DevTools protocol that it needs, over a pipe. A library for the
// whole protocol takes longer to compile than these tests take to run.
package browser

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// bound is how long the browser may take for one step.
const bound = time.Minute

// A Browser is a running Chromium. It is safe for concurrent use.
type Browser struct {
	commands io.Writer
	ended    chan struct{}

	mu      sync.Mutex
	lastID  int
	replies map[int]chan message // of the commands that are not answered yet
	pages   map[string]*Page     // by session
}

// A message is a reply, which has an ID, or an event.
type message struct {
	ID             int
	SessionID      string
	Method         string
	Params, Result json.RawMessage
	Error          *struct{ Message string }
}

// fields are the parameters of a command.
type fields map[string]any

// Start starts a browser, which ends with the test.
func Start(t testing.TB) *Browser {
	t.Helper()
	commands, replies := servers.StartChromium(t)
	b := &Browser{commands: commands, ended: make(chan struct{}), replies: map[int]chan message{}, pages: map[string]*Page{}}
	go b.read(replies)
	return b
}

// read passes replies and events on until the browser ends.
func (b *Browser) read(replies *bufio.Reader) {
	defer close(b.ended)
	for {
		var m message
		text, err := replies.ReadBytes(0)
		if err != nil || json.Unmarshal(text[:len(text)-1], &m) != nil {
			return
		}
		b.mu.Lock()
		reply, page := b.replies[m.ID], b.pages[m.SessionID]
		delete(b.replies, m.ID)
		b.mu.Unlock()
		if reply != nil {
			reply <- m
		} else if page != nil {
			page.observe(m)
		}
	}
}

// call sends a command to a page's session, or with "" to the browser. result may be nil.
func (b *Browser) call(session, method string, params fields, result any) error {
	command, reply := fields{"method": method}, make(chan message, 1)
	if params != nil {
		command["params"] = params
	}
	if session != "" {
		command["sessionId"] = session
	}
	b.mu.Lock()
	b.lastID++
	command["id"], b.replies[b.lastID] = b.lastID, reply
	b.mu.Unlock()
	text, err := json.Marshal(command)
	if err == nil {
		_, err = b.commands.Write(append(text, 0))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	select {
	case m := <-reply:
		if m.Error != nil {
			return fmt.Errorf("%s: %s", method, m.Error.Message)
		}
		if result == nil {
			return nil
		}
		return json.Unmarshal(m.Result, result)
	case <-b.ended:
		return errors.New(method + ": the browser has ended")
	case <-time.After(bound):
		return fmt.Errorf(testrun.TimeLimit+"%s: no answer within %v", method, bound)
	}
}
