package verify

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/text/plain"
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

// maxAlike is how many COMMITs of a message are tested that change the same tables, and how
// many of its statements that are of one kind.
const maxAlike = 3

// ordinals has the words for a COMMIT or a statement, by the number of earlier ones.
var ordinals = [maxAlike]string{"", "second ", "third "}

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
	return fmt.Sprintf("the %sCOMMIT of its change to %s", ordinals[c.earlier], c.changes)
}

func (c commit) fault(n names, do proxy.Action) proxy.Fault {
	return proxy.Fault{Do: do, Pass: c.earlier, On: func(m proxy.Message) bool { return n.changedBy(m.Commits...) == c.changes }}
}

// A statement is a request that leads to a COMMIT of a message. It is found again by its kind.
type statement struct {
	text, kind string
	earlier    int // how many of the message's statements were of the same kind
}

// Statements are of one kind if they differ only in these parts: strings, words with digits,
// and comments.
var varying = regexp.MustCompile(`(?s)'(?:[^'\\]|\\.)*'|\w*\d\w*|/\*.*?\*/`)

func kindOf(text string) string { return varying.ReplaceAllString(text, "") }

func numberStatements(texts []string) (statements []statement) {
	count := map[string]int{}
	for _, text := range texts {
		kind := kindOf(text)
		if count[kind] < maxAlike {
			statements = append(statements, statement{text, kind, count[kind]})
		}
		count[kind]++
	}
	return statements
}

var readsOrWrites = regexp.MustCompile(`(?i)^[\s(]*(select|insert|update|delete|merge|replace|with|call|execute|lock)\b`)

// canConflict reports whether a server may answer the statement with a transient error. BEGIN
// and SET fail only with their connection. Drivers rely on that, and send the next statement
// without waiting for the reply.
func (s statement) canConflict() bool {
	return readsOrWrites.MatchString(sqlComment.ReplaceAllString(s.text, " "))
}

// String has only the first words, because the values in a statement come from the payload.
func (s statement) String() string {
	const most = 4
	words := strings.Fields(unquote.Replace(sqlComment.ReplaceAllString(s.kind, " ")))
	text := strings.Join(words[:min(most, len(words))], " ")
	if len(words) > most {
		text += " ..."
	}
	return fmt.Sprintf("the %sstatement %s", ordinals[s.earlier], plain.Quote(text))
}
