package sqlstore

import (
	"github.com/yekbar-go/yekbar/internal/storage/entitysql"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// statements are the texts that are sent for each message. They are built once.
type statements struct {
	query.Dialect // writes all other statements

	claims, results, held string // tables

	claimOne     string // PostgreSQL, SQLite
	claimMany    string // PostgreSQL
	readOne      string // PostgreSQL: the claim that made claimOne do nothing
	readClaim    string // consumer, message ID
	applyParked  string // consumer, message ID
	deleteHeld   string // consumer, message ID
	setResult    string // consumer, message ID, result
	dropEnvelope string // consumer, message ID

	raiseVersions string // PostgreSQL: entitysql.RaiseVersionsArgs
}

func newStatements(d Dialect, n schema.Names) statements {
	s := statements{
		Dialect: query.Dialect{Kind: d, Names: n},
		claims:  n.Table(d, schema.ProcessedMessages),
		results: n.Table(d, schema.Results),
		held:    n.Table(d, schema.HeldMessages),
	}

	key := s.Rebind("consumer_name = ? AND message_id = ?")
	s.readClaim = query.Clauses(
		"SELECT p.state, p.fingerprint, p.envelope, "+s.Micros("p.processed_at")+", "+s.Bytes("r.result"),
		s.from(),
		s.Rebind("WHERE p.consumer_name = ? AND p.message_id = ?"),
	)
	s.applyParked = query.Clauses(
		"UPDATE "+s.claims,
		"SET state = 'applied', processed_at = "+s.Now(),
		"WHERE "+key+" AND state = 'parked'",
	)
	s.dropEnvelope = query.Clauses("UPDATE "+s.claims, "SET envelope = NULL", "WHERE "+key)
	s.deleteHeld = query.Clauses("DELETE FROM "+s.held, "WHERE "+key)
	s.setResult = query.Clauses(
		"INSERT INTO "+s.results+" (consumer_name, message_id, result)",
		s.Rebind("VALUES (?, ?, ?)"),
		s.OnConflict("consumer_name, message_id")+"result = "+s.NewValue("result"),
	)

	switch d {
	case PostgreSQL:
		s.claimOne = claimOneTextPostgreSQL(s)
		s.readOne = readOneTextPostgreSQL(s)
		s.claimMany = claimManyTextPostgreSQL(s)
		s.raiseVersions = entitysql.RaiseVersionsSQL(n)
	case SQLite:
		s.claimOne = claimOneTextSQLite(s)
	}
	return s
}

// from joins the claims, p, and their results, r.
func (s statements) from() string {
	return query.Clauses(
		"FROM "+s.claims+" p",
		"LEFT JOIN "+s.results+" r ON r.consumer_name = p.consumer_name AND r.message_id = p.message_id",
	)
}
