package check

import (
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// arrayNulls refuses a session of PostgreSQL that reads NULL in an array as those four letters.
// The store sends many rows as arrays, so a missing payload would become the text "NULL".
func (c *Checker) arrayNulls() error {
	var setting string
	if err := c.row("SELECT pg_catalog.current_setting('array_nulls')").Scan(&setting); err != nil {
		return c.failed("session's settings", err)
	}

	c.demand(setting == "on", yekbar.ErrEnvironment,
		"array_nulls is off, so missing values would be stored as the text NULL: set array_nulls=on in the connection string")
	return nil
}

// encoding refuses a session of PostgreSQL that takes Go's UTF-8 for another encoding, and
// converts it. It would store other IDs than a usual session, so neither finds the other's claims.
//
// If such sessions have written the stored claims, they must go on. Following the refusal would
// let those messages take effect again. The program yekbar then needs that encoding too.
func (c *Checker) encoding() error {
	var client, server string
	err := c.row("SELECT pg_catalog.current_setting('client_encoding'), pg_catalog.current_setting('server_encoding')").Scan(&client, &server)
	if err != nil {
		return c.failed("session's encoding", err)
	}

	converts := client != server && client != "SQL_ASCII" && server != "SQL_ASCII"
	if client == "UTF8" || !converts {
		return nil
	}

	// A name beyond ASCII comes back as UTF-8 only if a session like this one has written it.
	const name = "consumer_name || message_id"
	stored, err := c.list(query.Clauses(
		"SELECT "+name,
		"FROM "+c.claims,
		"WHERE pg_catalog.octet_length(pg_catalog.convert_to("+name+", 'UTF8')) > pg_catalog.length("+name+")",
		"LIMIT 1",
	))
	if err != nil && !dberr.Untranslatable(err) {
		return c.failed("encoding of the claims", err)
	}

	wroteClaims := len(stored) > 0 && utf8.ValidString(stored[0])
	c.demand(wroteClaims, yekbar.ErrEnvironment,
		"client_encoding is %s, so other connections would not find this one's claims: set client_encoding=UTF8 in the connection string", client)
	return nil
}
