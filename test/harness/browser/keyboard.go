package browser

import (
	"fmt"
	"strings"
)

// keyCodes has the keys that are not characters. The browser acts on their codes.
var keyCodes = map[string]int{"Tab": 9, "Enter": 13, "Escape": 27, " ": 32, "ArrowLeft": 37, "ArrowUp": 38, "ArrowRight": 39, "ArrowDown": 40}

// Press presses and releases a key: a character, or a name such as Tab or ArrowDown.
func (p *Page) Press(key string) {
	p.t.Helper()
	event := fields{"type": "keyDown", "key": key, "windowsVirtualKeyCode": keyCodes[key]}
	if key == "Enter" {
		event["text"] = "\r"
	} else if len([]rune(key)) == 1 {
		event["text"] = key
	}
	p.call("Input.dispatchKeyEvent", event, nil)
	event["type"] = "keyUp"
	p.call("Input.dispatchKeyEvent", event, nil)
}

// Type presses the key of each character.
func (p *Page) Type(text string) {
	p.t.Helper()
	for key := range strings.SplitSeq(text, "") {
		p.Press(key)
	}
}

// Submit presses Enter, on a link or in a form, and waits until the next page is loaded.
func (p *Page) Submit() {
	p.t.Helper()
	p.load(func() { p.Press("Enter") })
}

// TabTo presses Tab until an element has the focus that matches a CSS selector, and contains a text.
func (p *Page) TabTo(selector, text string) {
	p.t.Helper()
	const most = 300
	for range most {
		if p.Is(fmt.Sprintf("document.activeElement.matches(%q) && document.activeElement.textContent.includes(%q)", selector, text)) {
			return
		}
		p.Press("Tab")
	}
	p.t.Fatalf("%d times Tab didn't reach %s with the text %q", most, selector, text)
}
