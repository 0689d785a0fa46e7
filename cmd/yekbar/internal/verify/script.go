package verify

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A script is a file of --setup.
type script struct{ file, text string }

var (
	delimiterLine = regexp.MustCompile(`(?i)^DELIMITER\s+(\S+)$`)
	// pg_dump and mariadb-dump write these lines to protect their own clients.
	clientLine = regexp.MustCompile(`^(\\(un)?restrict |/\*M?!999999\\-)`)
	psqlLine   = regexp.MustCompile(`^\\[a-z]+\b`)
	copyLine   = regexp.MustCompile(`(?i)^COPY .* FROM stdin`)

	otherDatabase = map[schema.Dialect]*regexp.Regexp{
		schema.PostgreSQL: regexp.MustCompile(`^(CREATE|DROP|ALTER) DATABASE\b`),
		schema.MariaDB:    regexp.MustCompile(`^(USE|(CREATE|CREATE OR REPLACE|DROP|ALTER) (DATABASE|SCHEMA))\b`),
	}
	// qualifiedName also matches strings and comments, so that it finds no names in them.
	qualifiedName = regexp.MustCompile(`'(?:[^'\\\n]|\\.)*'|-- .*|` + "[`\"]?([\\pL\\pN_$-]+)[`\"]?\\s*\\.")
)

// parseScript returns the text for the server, without the lines that only a client
// understands. It refuses statements that would leave the trial's database.
func parseScript(dialect schema.Dialect, file string) (string, error) {
	text, err := withoutClientLines(file)
	if err != nil {
		return "", err
	}

	statements := sqlscan.Statements(dialect, text)
	if len(statements) == 0 {
		return "", errors.New("it has no SQL")
	}

	for _, s := range statements {
		if words := otherDatabase[dialect].FindString(s.What()); words != "" {
			return "", fmt.Errorf("remove the statement %s: verify works only in a database that it creates itself", words)
		}
	}
	return text, nil
}

// withoutClientLines blanks the harmless commands of a database's client, and refuses the others.
// All lines keep their numbers.
func withoutClientLines(file string) (string, error) {
	file = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(file)
	lines := strings.Split(file, "\n")

	delimiter := ";"
	for i, line := range lines {
		line = strings.TrimSpace(line)
		newDelimiter := delimiterLine.FindStringSubmatch(line)

		switch {
		case clientLine.MatchString(line):
			lines[i] = ""

		case newDelimiter != nil:
			// Only the client needs another delimiter. The server finds the end of a routine by
			// itself, so the next case puts a semicolon in the delimiter's place.
			lines[i] = ""
			delimiter = newDelimiter[1]

		case delimiter != ";" && strings.HasSuffix(line, delimiter):
			lines[i] = strings.TrimRight(strings.TrimSuffix(line, delimiter), "; ") + ";"

		case copyLine.MatchString(line):
			return "", fmt.Errorf("line %d: only psql can run COPY FROM stdin; make the dump with pg_dump --inserts", i+1)

		case psqlLine.MatchString(line):
			return "", fmt.Errorf("line %d: %s is a command of the database's client, not SQL; remove it", i+1, psqlLine.FindString(line))
		}
	}
	return strings.Join(lines, "\n"), nil
}

// checkNames refuses a name such as shop.stock if shop is one of the other databases.
func (s script) checkNames(databases []string) error {
	for _, m := range qualifiedName.FindAllStringSubmatch(s.text, -1) {
		if slices.ContainsFunc(databases, func(d string) bool { return strings.EqualFold(d, m[1]) }) {
			return fmt.Errorf("it names the database %s; remove that name: verify works only in a database that it creates itself", m[1])
		}
	}
	return nil
}
