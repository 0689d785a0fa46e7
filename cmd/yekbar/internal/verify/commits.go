package verify

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
)

// A worker also commits when there is no message: migrations, heartbeats, polls. So a
// COMMIT can't be found again by its number. It is known by the tables that it changes.

// names are the tables and routines that the setup and the worker's migrations have made, in lower case.
type names struct{ tables, routines []string }

var (
	word     = regexp.MustCompile(`[\pL\pN_$]+`)
	unquote  = strings.NewReplacer(`"`, "", "`", "")
	changing = regexp.MustCompile(`\b(?:into|update|delete(?:\s+\w+)?\s+from)\s+(?:(?:only|ignore|low_priority)\s+)*(?:(\w+)\.)?([\pL\pN_$]+)`)
)

// changedBy returns the tables that the statements change and the routines that they
// call, as a text; "" if there are none.
func (n names) changedBy(statements ...string) string {
	text := unquote.Replace(strings.ToLower(strings.Join(statements, ";")))
	var changed []string
	for _, m := range changing.FindAllStringSubmatch(text, -1) {
		if m[1] != "yekbar" && slices.Contains(n.tables, m[2]) {
			changed = append(changed, m[2])
		}
	}
	for _, routine := range mentioned(n.routines, text) {
		changed = append(changed, routine+"()")
	}
	slices.Sort(changed)
	return strings.Join(slices.Compact(changed), ", ")
}

// mentioned returns the names that are words of the text, each one once.
func mentioned(names []string, text string) (found []string) {
	for _, w := range word.FindAllString(strings.ToLower(text), -1) {
		if slices.Contains(names, w) && !slices.Contains(found, w) {
			found = append(found, w)
		}
	}
	return found
}

// A commit is one of the COMMITs of a message. A statement outside a transaction has its
// own.
type commit struct {
	changes string // see changedBy
	earlier int    // how many COMMITs of the message have changed the same before
}

// maxAlike is how many COMMITs of a message are tested that change the same tables.
const maxAlike = 3

func numberCommits(changes []string) (commits []commit) {
	count := map[string]int{}
	for _, c := range changes {
		if count[c] < maxAlike {
			commits = append(commits, commit{c, count[c]})
		}
		count[c]++
	}
	return commits
}

func (c commit) String() string {
	return fmt.Sprintf("the %sCOMMIT of its change to %s", [maxAlike]string{"", "second ", "third "}[c.earlier], c.changes)
}

func (c commit) fault(n names, do proxy.Action) proxy.Fault {
	return proxy.Fault{Do: do, Pass: c.earlier, On: func(m proxy.Message) bool { return n.changedBy(m.Commits...) == c.changes }}
}
