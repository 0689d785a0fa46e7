package verify

import "github.com/yekbar-go/yekbar/store/schema"

// dialectSQL has the texts that differ between the databases.
type dialectSQL struct {
	dialect          schema.Dialect
	jdbc, withoutTLS string // parts of URLs
	dropDatabase     string

	// These queries return names. Yekbar's own tables are left out, because its workers
	// also change them when there is no message.
	tables, routines string
	otherDatabases   string // that a statement can reach
	quotedTables     string // for a SELECT; with Yekbar's dead letters

	// uniqueKeys returns a row for each unique key of a table that no sequence fills: the
	// table and the key's columns, both ready for a SELECT.
	uniqueKeys string

	// skipNumbers returns statements that let each sequence skip a number, as it does
	// after a rollback.
	skipNumbers string

	// A trigger raises an error once. Its switch must survive the rollback, so it is a
	// sequence or an AUTO_INCREMENT counter. MySQL with GTIDs forbids a table without
	// transactions there.
	createFault       string // takes transient or unique
	transient, unique string
	triggers          string // returns the statements that create the triggers of a table
	arm, fired        string
}

var postgreSQL = dialectSQL{
	dialect: schema.PostgreSQL, jdbc: "postgresql", withoutTLS: "sslmode=disable",
	dropDatabase: "DROP DATABASE %s WITH (FORCE)",
	tables: `
		SELECT lower(table_name)
		FROM information_schema.tables
		WHERE table_schema NOT IN ('pg_catalog', 'information_schema', 'yekbar')`,
	quotedTables: `
		SELECT format('%I.%I', table_schema, table_name)::regclass::text
		FROM information_schema.tables
		WHERE table_type = 'BASE TABLE' AND (table_schema NOT IN ('pg_catalog', 'information_schema', 'yekbar') OR table_name = 'processed_messages')`,
	routines: `
		SELECT lower(proname)
		FROM pg_proc
		WHERE pronamespace::regnamespace::text NOT IN ('pg_catalog', 'information_schema', 'yekbar') AND provolatile = 'v'`,
	uniqueKeys: `
		SELECT indrelid::regclass::text, (
			SELECT string_agg(pg_get_indexdef(indexrelid, n, false), ', ' ORDER BY n)
			FROM generate_series(1, indnkeyatts) n)
		FROM pg_index
		JOIN pg_class ON pg_class.oid = indrelid
		WHERE indisunique AND lower(relname) = $1
			AND relnamespace::regnamespace::text NOT IN ('pg_catalog', 'information_schema', 'yekbar')
			AND NOT EXISTS (
				SELECT
				FROM pg_attribute
				LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
				WHERE attrelid = indrelid AND attnum = ANY (indkey)
					AND (attidentity <> '' OR pg_get_expr(adbin, adrelid) LIKE 'nextval(%'))`,
	skipNumbers: `
		SELECT format('SELECT nextval(%s)', oid)
		FROM pg_class
		WHERE relkind = 'S'`,
	createFault: `
		CREATE SCHEMA yekbar_verify;
		CREATE SEQUENCE yekbar_verify.changes START 2;
		CREATE FUNCTION yekbar_verify.fail_once() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN
			IF nextval('yekbar_verify.changes') = 1 THEN
				RAISE EXCEPTION USING %s;
			END IF;
			RETURN NULL;
		END $$`,
	transient: `ERRCODE = '40001', MESSAGE = 'could not serialize access (raised by yekbar verify)'`,
	unique: `ERRCODE = '23505', CONSTRAINT = 'yekbar_verify_other_key', TABLE = TG_TABLE_NAME,
		MESSAGE = 'duplicate key value violates unique constraint "yekbar_verify_other_key"'`,
	triggers: `
		SELECT format('CREATE TRIGGER yekbar_verify AFTER INSERT OR UPDATE OR DELETE ON %I.%I
			FOR EACH ROW EXECUTE FUNCTION yekbar_verify.fail_once()', table_schema, table_name)
		FROM information_schema.tables
		WHERE lower(table_name) = $1 AND table_type = 'BASE TABLE'
			AND table_schema NOT IN ('pg_catalog', 'information_schema', 'yekbar')`,
	arm:   "SELECT setval('yekbar_verify.changes', 1, false)",
	fired: "SELECT is_called FROM yekbar_verify.changes",
}

var mariaDB = dialectSQL{
	dialect: schema.MariaDB, jdbc: "mariadb",
	dropDatabase: "DROP DATABASE %s",
	tables: `
		SELECT LOWER(table_name)
		FROM information_schema.tables
		WHERE table_schema = DATABASE() AND LEFT(table_name, 7) <> 'yekbar_'`,
	quotedTables: `
		SELECT CONCAT(` + quotedTable + `)
		FROM information_schema.tables
		WHERE table_schema = DATABASE() AND table_type <> 'VIEW' AND (LEFT(table_name, 7) <> 'yekbar_' OR table_name = 'yekbar_processed_messages')`,
	routines: `
		SELECT LOWER(routine_name)
		FROM information_schema.routines
		WHERE routine_schema = DATABASE()`,
	otherDatabases: `
		SELECT schema_name
		FROM information_schema.schemata
		WHERE schema_name NOT IN (DATABASE(), 'information_schema')`,
	// A part of a key that is an expression has no column.
	uniqueKeys: `
		SELECT CONCAT(` + quotedTable + `), COALESCE(GROUP_CONCAT(` + quotedColumn + ` ORDER BY seq_in_index SEPARATOR ', '), 'NULL')
		FROM information_schema.statistics s
		WHERE table_schema = DATABASE() AND LOWER(table_name) = ? AND non_unique = 0
		GROUP BY table_name, index_name
		HAVING NOT SUM(EXISTS (
			SELECT 1
			FROM information_schema.columns c
			WHERE c.table_schema = DATABASE() AND c.table_name = s.table_name AND c.column_name = s.column_name
				AND c.extra LIKE '%auto_increment%'))`,
	// MySQL gives no auto_increment for a table that has never had a row.
	skipNumbers: `
		SELECT CONCAT('ALTER TABLE ', ` + quotedTable + `, ' AUTO_INCREMENT = ', COALESCE(auto_increment, 1) + 1)
		FROM information_schema.tables
		WHERE table_schema = DATABASE() AND table_type <> 'VIEW' AND table_name IN (
			SELECT table_name
			FROM information_schema.columns
			WHERE table_schema = DATABASE() AND extra LIKE '%auto_increment%')`,
	createFault: `
		CREATE TABLE yekbar_verify_changes (n BIGINT AUTO_INCREMENT PRIMARY KEY) ENGINE = InnoDB;
		INSERT INTO yekbar_verify_changes VALUES (NULL);
		CREATE PROCEDURE yekbar_verify_fail_once()
		BEGIN
			INSERT INTO yekbar_verify_changes VALUES (NULL);
			IF LAST_INSERT_ID() <= @@auto_increment_increment THEN -- the first number
				SIGNAL SQLSTATE %s;
			END IF;
		END`,
	// A deadlock would not be true to life: it rolls back the transaction, and SIGNAL doesn't.
	transient: `'HY000' SET MYSQL_ERRNO = 1205, MESSAGE_TEXT = 'Lock wait timeout exceeded; try restarting transaction'`,
	unique:    `'23000' SET MYSQL_ERRNO = 1062, MESSAGE_TEXT = 'Duplicate entry ''1'' for key ''yekbar_verify_other_key'''`,
	triggers: `
		SELECT CONCAT('CREATE TRIGGER yekbar_verify_', verb, CRC32(table_name), ' AFTER ', verb, ' ON ', ` + quotedTable + `,
			' FOR EACH ROW CALL yekbar_verify_fail_once()')
		FROM information_schema.tables, (SELECT 'INSERT' AS verb UNION SELECT 'UPDATE' UNION SELECT 'DELETE') verbs
		WHERE table_schema = DATABASE() AND LOWER(table_name) = ? AND table_type <> 'VIEW'`,
	arm: "TRUNCATE TABLE yekbar_verify_changes",
	// Without that setting, MySQL repeats its first answer for a day.
	fired: `
		SET @yekbar_verify = 0 /*!80003 , information_schema_stats_expiry = 0 */;
		SELECT COALESCE(auto_increment, 1) > 1
		FROM information_schema.tables
		WHERE table_schema = DATABASE() AND table_name = 'yekbar_verify_changes'`,
}

const (
	quotedTable  = "'`', REPLACE(table_name, '`', '``'), '`'"
	quotedColumn = "'`', REPLACE(column_name, '`', '``'), '`'"
)
