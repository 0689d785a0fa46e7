package dbserver

import (
	"context"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/vitess"
)

// A Version describes a server that speaks MySQL's protocol.
type Version struct {
	Text    string         // the result of VERSION()
	Comment string         // @@version_comment
	Vitess  *vitess.Target // nil on other servers
}

// ReadVersion asks a server that speaks MySQL's protocol, in one round trip.
func ReadVersion(ctx context.Context, q Querier) (Version, error) {
	var text, announced, comment, database string
	row := q.QueryRowContext(ctx, "SELECT "+VersionColumns)
	if err := row.Scan(&text, &announced, &comment, &database); err != nil {
		return Version{}, err
	}
	return ParseVersion(text, announced, comment, database), nil
}

// VersionColumns selects the arguments of ParseVersion. It is for a caller that has only a
// driver's connection. All others call ReadVersion.
const VersionColumns = "VERSION(), " + vitess.Columns

// ParseVersion makes a Version from the values of VersionColumns.
func ParseVersion(text, announced, comment, database string) Version {
	return Version{Text: text, Comment: comment, Vitess: vitess.Recognise(announced, comment, database)}
}

// IsMariaDB reports whether a result of VERSION() is MariaDB's.
func IsMariaDB(version string) bool { return strings.Contains(strings.ToLower(version), "mariadb") }
