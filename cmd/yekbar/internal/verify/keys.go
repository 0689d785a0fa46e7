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

// otherKeys chooses the keys to violate, and returns their columns by table. inState has the
// tables of the state, and withID has the tables that hold a sample's ID in some column.
//
// It prefers the keys of the state's tables. If they have none, it takes other tables, but none of
// withID: such a table may hold the claims, and a claim usually has error handling of its own.
func otherKeys(keys []uniqueKey, inState, withID []string) map[string]string {
	// If there is one key, and no other table holds an ID, the worker must recognise duplicates by
	// that key. Its value may be a field of the payload, or a hash.
	if len(keys) == 1 {
		isOtherTable := func(table string) bool { return table != keys[0].table }
		if !slices.ContainsFunc(withID, isOtherTable) {
			return nil
		}
	}

	ofState := map[string]string{}
	ofOthers := map[string]string{}
	for _, key := range keys {
		switch {
		case key.holdsID:
			// A violation of this key does mean a duplicate.
		case slices.Contains(inState, key.table):
			ofState[key.table] = key.columns
		case len(withID) > 0 && !slices.Contains(withID, key.table):
			ofOthers[key.table] = key.columns
		}
	}

	if len(ofState) > 0 {
		return ofState
	}
	return ofOthers
}

// uniqueKeys returns the unique keys of a table. It leaves out a key of UUIDs that the worker
// makes up, because no message can violate it.
func (t *trial) uniqueKeys(table string) (keys []uniqueKey, err error) {
	var found [][]string
	collect := func(row []string) { found = append(found, slices.Clone(row)) }
	if err := dbadmin.EachRow(t.ctx, t.db.DB, t.server.uniqueKeys, collect, table); err != nil {
		return nil, err
	}

	for _, key := range found {
		quotedTable := key[0]
		columns := key[1]
		rows, err := snapshot.Read(t.ctx, t.db.DB, []string{"SELECT " + columns + " FROM " + quotedTable + mostRows})
		if err != nil {
			return nil, err
		}

		values := strings.Join(rows, "\n")
		holdsID := slices.ContainsFunc(t.messages, func(m yekbar.Message) bool { return hasID(values, m.ID) })
		if holdsID || !isMadeUp(uuid.FindString(values), t.messages) {
			keys = append(keys, uniqueKey{table: table, columns: unquote.Replace(columns), holdsID: holdsID})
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
