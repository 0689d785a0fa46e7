package verify

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/internal/probe/snapshot"
)

// A worker may rightly take every unique violation for a duplicate, if the key of the ID is
// its only one. So verify violates only keys that exist.

// A uniqueKey is a unique key whose values don't come from a sequence or from chance.
type uniqueKey struct {
	table, columns string
	holdsID        bool // of a sample
}

// findOtherKeys returns the tables in which a violation is no sign of a duplicate, each
// with the columns of such a key. The tables must have the rows of all samples.
func (t *trial) findOtherKeys(c *cleanRun) (map[string]string, error) {
	inState := t.stateTables()
	changed := strings.Join(inState, " ")
	var withID []string
	for _, m := range c.messages {
		for _, commit := range m.commits {
			changed += " " + commit.changes
		}
		for _, row := range m.rows {
			withID = append(withID, tableOf(row))
		}
	}

	var keys []uniqueKey
	for _, table := range mentioned(t.db.names.tables, changed) {
		own, err := t.uniqueKeys(table)
		if err != nil {
			return nil, err
		}
		keys = append(keys, own...)
	}
	return otherKeys(keys, inState, withID), nil
}

// otherKeys chooses the keys to violate: those of the state's tables. If there is none, other
// tables serve. Those of withID don't: they have a sample's ID in some column, and the statement
// of a claim usually has error handling of its own.
func otherKeys(keys []uniqueKey, inState, withID []string) map[string]string {
	if len(keys) == 1 && !slices.ContainsFunc(withID, func(table string) bool { return table != keys[0].table }) {
		return nil // the worker has nothing else to know a message by: it may use a field of the payload, or a hash
	}
	ofState, ofOthers := map[string]string{}, map[string]string{}
	for _, k := range keys {
		switch {
		case k.holdsID:
		case slices.Contains(inState, k.table):
			ofState[k.table] = k.columns
		case len(withID) > 0 && !slices.Contains(withID, k.table):
			ofOthers[k.table] = k.columns
		}
	}
	if len(ofState) > 0 {
		return ofState
	}
	return ofOthers
}

func (t *trial) uniqueKeys(table string) (keys []uniqueKey, err error) {
	var found [][]string
	err = dbadmin.EachRow(t.ctx, t.db.DB, t.server.uniqueKeys, func(row []string) { found = append(found, slices.Clone(row)) }, table)
	if err != nil {
		return nil, err
	}
	for _, key := range found {
		quotedTable, columns := key[0], key[1]
		rows, err := snapshot.Read(t.ctx, t.db.DB, []string{"SELECT " + columns + " FROM " + quotedTable + mostRows})
		if err != nil {
			return nil, err
		}
		values := strings.Join(rows, "\n")
		holdsID := slices.ContainsFunc(t.messages, func(m yekbar.Message) bool { return hasID(values, m.ID) })
		if holdsID || !isMadeUp(uuid.FindString(values), t.messages) {
			keys = append(keys, uniqueKey{table, unquote.Replace(columns), holdsID})
		}
	}
	return keys, nil
}

var uuid = regexp.MustCompile(`(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// isMadeUp reports whether a value is in no sample's payload. An empty value is in all.
func isMadeUp(value string, samples []yekbar.Message) bool {
	return !slices.ContainsFunc(samples, func(m yekbar.Message) bool { return bytes.Contains(m.Payload, []byte(value)) })
}

// hasID reports whether a text has the ID, and not as a part of a longer word.
func hasID(text, id string) bool {
	return regexp.MustCompile(`(^|[^\pL\pN])` + regexp.QuoteMeta(id) + `($|[^\pL\pN])`).MatchString(text)
}
