package pgxstore

import (
	"context"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// With Config.Links, the statement that adds messages or plans an effect also inserts
// their links. So a link costs no round trip, and is undone with its message.

// linkColumns are those of sqlvalue.Link.Values.
const linkColumns = "id_hash, cause_hash, kind, name, message_id, cause_consumer, cause_id"

// linkValues is the number of linkColumns.
const linkValues = 7

// linkParameters returns the parameters for linkColumns, from the number first on. suffix
// follows each type.
func linkParameters(first int, suffix string) string {
	var list []string
	for i, kind := range []string{"bytea", "bytea", "text", "text", "text", "text", "text"} {
		list = append(list, fmt.Sprintf("$%d::%s%s", first+i, kind, suffix))
	}
	return strings.Join(list, ", ")
}

// withMessageLinks extends the statement that adds messages. Its further parameters begin
// at first, and are linkArrays. A link has the position of its message, because the outbox
// has no index by ID.
func withMessageLinks(add string, first int) string {
	return `WITH added AS (
` + add + `
RETURNING position
),
keys AS (
` + insertKeyLinks(first+linkValues) + `
)
INSERT INTO {links} (` + linkColumns + `, outbox_position)
SELECT ` + linkColumns + `, (SELECT array_agg(position ORDER BY position) FROM added)[n]
FROM unnest(` + linkParameters(first, "[]") + `) WITH ORDINALITY AS l (` + linkColumns + `, n)`
}

// effectLink is the part of the statement planEffect that inserts the links of a new claim.
func effectLink(first int) string {
	return `,
link AS (
  INSERT INTO {links} (` + linkColumns + `)
  SELECT ` + linkParameters(first, "") + `
  FROM ins
),
keys AS (
` + insertKeyLinks(first+linkValues) + `
WHERE EXISTS (SELECT FROM ins)
)`
}

// effectLinkArgs returns the arguments of effectLink.
func effectLinkArgs(ctx context.Context, h *yekbar.HeldMessage) []any {
	return append(sqlvalue.EffectLink(ctx, h).Values(), columnsOf(sqlvalue.HeldKeyLinks(h))...)
}

// linkArrays returns the columns of the messages' links, each as an array, and then those of their key links.
func linkArrays(ctx context.Context, ms []*yekbar.Message) []any {
	links := make([]sqlvalue.Link, len(ms))
	for i, m := range ms {
		links[i] = sqlvalue.MessageLink(ctx, m)
	}
	return append(columnsOf(links), columnsOf(sqlvalue.MessageKeyLinks(ms...))...)
}

// columnsOf returns an array for each of linkColumns.
func columnsOf[L interface{ Values() []any }](links []L) []any {
	var hashes [2][][]byte
	var texts [5][]string
	for _, l := range links {
		values := l.Values()
		for i := range hashes {
			hash, _ := values[i].([]byte)
			hashes[i] = append(hashes[i], hash)
		}
		for i := range texts {
			texts[i] = append(texts[i], values[len(hashes)+i].(string))
		}
	}
	return []any{hashes[0], hashes[1], texts[0], texts[1], texts[2], texts[3], texts[4]}
}
