package demo

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"
)

// echo starts a server that sends each line back, and returns its address.
func echo(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				lines := bufio.NewScanner(c)
				for lines.Scan() {
					if _, err := fmt.Fprintln(c, lines.Text()); err != nil {
						return
					}
				}
			}()
		}
	}()
	return l.Addr().String()
}

// says sends a line, and reports whether it came back.
func says(c net.Conn, line string) bool {
	if _, err := fmt.Fprintln(c, line); err != nil {
		return false
	}
	got, err := bufio.NewReader(c).ReadString('\n')
	return err == nil && got == line+"\n"
}

// carries reports whether a new connection works. A link that is cut may refuse
// it or close it.
func carries(link string) bool {
	c, err := net.Dial("tcp", link)
	if err != nil {
		return false
	}
	defer c.Close()
	return says(c, "hello")
}

func TestLinkIsCut(t *testing.T) {
	var r run
	cut, links, err := r.openLinks(echo(t))
	if err != nil {
		t.Fatal(err)
	}
	dial := func() net.Conn {
		t.Helper()
		c, err := net.Dial("tcp", links[0])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	before := dial()
	if !says(before, "hello") {
		t.Fatal("the link does not carry")
	}
	ctx, restore := context.WithCancel(t.Context())
	restored := make(chan struct{})
	go func() {
		defer close(restored)
		if err := cut(ctx, time.Hour); err != nil {
			t.Error(err)
		}
	}()
	if _, err := before.Read(make([]byte, 1)); err == nil || errors.Is(err, io.EOF) {
		t.Errorf("the cut ended a connection with %v, want a reset", err)
	}
	if carries(links[0]) {
		t.Error("a new one was carried")
	}
	restore()
	<-restored
	after := dial()
	if !says(after, "hello again") {
		t.Error("it stayed cut")
	}
	if err := r.cleanUp(); err != nil {
		t.Fatal(err)
	}
	if _, err := after.Read(make([]byte, 1)); err == nil {
		t.Error("a connection lived longer than the link")
	}
}
