package errorclass

import "github.com/yekbar-go/yekbar"

// ClassifySQLState returns the class of a PostgreSQL error by its SQLSTATE:
// yekbar.ErrTransient, ErrUnavailable or ErrEnvironment. It returns nil if the
// message caused the error. Appendix A of the PostgreSQL manual lists the codes.
//
// The caller must handle two cases that the code doesn't show. 55P03 means
// ErrInFlight if it comes from the claim. And after an error of severity FATAL or
// PANIC, the connection is closed. (PgBouncer reports its own outages as FATAL
// 08P01.)
//
// To classify another error, add its code below. If COMMIT can fail with it, look at
// sqlstore's dberr.CommitRefused too: it decides whether the outcome is unknown.
func ClassifySQLState(code string) error {
	if class, ok := sqlStates[code]; ok {
		return class
	}
	if len(code) == 5 {
		return sqlStateClasses[code[:2]]
	}
	return nil
}

var sqlStateClasses = map[string]error{
	"08": yekbar.ErrUnavailable, // connection exception
	"28": yekbar.ErrEnvironment, // invalid authorization: the password is wrong or has expired, or the role may not log in
	"F0": yekbar.ErrEnvironment, // configuration file error
	"HV": yekbar.ErrEnvironment, // foreign data wrapper error
}

var sqlStates = map[string]error{
	"08P01": nil, // protocol_violation: also a wrong number of arguments, which the handler caused

	"2200H": yekbar.ErrEnvironment, // sequence_generator_limit_exceeded

	"25006": yekbar.ErrEnvironment, // read_only_sql_transaction: a standby, or default_transaction_read_only

	"26000": yekbar.ErrEnvironment, // invalid_sql_statement_name: a pooler in front of the server lost a prepared statement
	"42P05": yekbar.ErrEnvironment, // duplicate_prepared_statement: the same

	"3D000": yekbar.ErrEnvironment, // invalid_catalog_name: the database is missing
	"3F000": yekbar.ErrEnvironment, // invalid_schema_name

	"40000": yekbar.ErrTransient, // transaction_rollback
	"40001": yekbar.ErrTransient, // serialization_failure
	"40P01": yekbar.ErrTransient, // deadlock_detected

	"42501": yekbar.ErrEnvironment, // insufficient_privilege
	"42703": yekbar.ErrEnvironment, // undefined_column
	"42704": yekbar.ErrEnvironment, // undefined_object: a type is missing
	"42846": yekbar.ErrEnvironment, // cannot_coerce: a cast is missing
	"42883": yekbar.ErrEnvironment, // undefined_function
	"42P01": yekbar.ErrEnvironment, // undefined_table
	"42P10": yekbar.ErrEnvironment, // invalid_column_reference: the unique index for ON CONFLICT is missing

	"53000": yekbar.ErrUnavailable, // insufficient_resources
	"53100": yekbar.ErrEnvironment, // disk_full
	"53200": yekbar.ErrTransient,   // out_of_memory: perhaps caused by this message, so it must not be retried forever
	"53300": yekbar.ErrUnavailable, // too_many_connections
	"53400": yekbar.ErrTransient,   // configuration_limit_exceeded: as 53200

	"55P03": yekbar.ErrTransient, // lock_not_available

	"57P01": yekbar.ErrUnavailable, // admin_shutdown, pg_terminate_backend
	"57P02": yekbar.ErrUnavailable, // crash_shutdown
	"57P03": yekbar.ErrUnavailable, // cannot_connect_now
	"57P04": yekbar.ErrEnvironment, // database_dropped
	"57P05": yekbar.ErrUnavailable, // idle_session_timeout

	"58000": yekbar.ErrEnvironment, // system_error
	"58030": yekbar.ErrEnvironment, // io_error
	"58P01": yekbar.ErrEnvironment, // undefined_file: the library of an extension
	"58P02": yekbar.ErrEnvironment, // duplicate_file

	"72000": yekbar.ErrTransient, // snapshot_too_old

	"XX001": yekbar.ErrEnvironment, // data_corrupted
	"XX002": yekbar.ErrEnvironment, // index_corrupted
}

// ClassifyMySQL is ClassifySQLState for the error numbers of MariaDB and MySQL.
// Their manuals list the numbers in "MariaDB Error Code Reference" and "Server
// Error Message Reference". The caller must handle one case: 1205 means
// ErrInFlight if it comes from the claim.
func ClassifyMySQL(number uint16) error { return mysqlNumbers[number] }

var mysqlNumbers = map[uint16]error{
	1020: yekbar.ErrTransient, // ER_CHECKREAD: record has changed since last read
	1037: yekbar.ErrTransient, // ER_OUTOFMEMORY: perhaps caused by this message, so it must not be retried forever
	1041: yekbar.ErrTransient, // ER_OUT_OF_RESOURCES: the same
	1205: yekbar.ErrTransient, // ER_LOCK_WAIT_TIMEOUT
	1213: yekbar.ErrTransient, // ER_LOCK_DEADLOCK
	1206: yekbar.ErrTransient, // ER_LOCK_TABLE_FULL: perhaps caused by this message, so it must not be retried forever
	1297: yekbar.ErrTransient, // ER_GET_TEMPORARY_ERRMSG
	1412: yekbar.ErrTransient, // ER_TABLE_DEF_CHANGED: please retry transaction
	1613: yekbar.ErrTransient, // ER_XA_RBTIMEOUT
	1614: yekbar.ErrTransient, // ER_XA_RBDEADLOCK
	1615: yekbar.ErrTransient, // ER_NEED_REPREPARE
	3058: yekbar.ErrTransient, // ER_USER_LOCK_DEADLOCK
	3101: yekbar.ErrTransient, // MySQL ER_TRANSACTION_ROLLBACK_DURING_COMMIT: a conflict in Group Replication
	3572: yekbar.ErrTransient, // MySQL ER_LOCK_NOWAIT

	1040: yekbar.ErrUnavailable, // ER_CON_COUNT_ERROR: too many connections
	1042: yekbar.ErrUnavailable, // ER_BAD_HOST_ERROR: the server can't resolve the client's address
	1047: yekbar.ErrUnavailable, // ER_UNKNOWN_COM_ERROR: the answer of a Galera node that is not ready
	1053: yekbar.ErrUnavailable, // ER_SERVER_SHUTDOWN
	1077: yekbar.ErrUnavailable, // ER_NORMAL_SHUTDOWN
	1079: yekbar.ErrUnavailable, // ER_SHUTDOWN_COMPLETE
	1080: yekbar.ErrUnavailable, // ER_FORCING_CLOSE: the server shuts down
	1135: yekbar.ErrUnavailable, // ER_CANT_CREATE_THREAD
	1152: yekbar.ErrUnavailable, // ER_ABORTING_CONNECTION
	1154: yekbar.ErrUnavailable, // ER_NET_READ_ERROR_FROM_PIPE
	1156: yekbar.ErrUnavailable, // ER_NET_PACKETS_OUT_OF_ORDER
	1157: yekbar.ErrUnavailable, // ER_NET_UNCOMPRESS_ERROR
	1158: yekbar.ErrUnavailable, // ER_NET_READ_ERROR
	1159: yekbar.ErrUnavailable, // ER_NET_READ_INTERRUPTED
	1160: yekbar.ErrUnavailable, // ER_NET_ERROR_ON_WRITE
	1161: yekbar.ErrUnavailable, // ER_NET_WRITE_INTERRUPTED
	1184: yekbar.ErrUnavailable, // ER_NEW_ABORTING_CONNECTION
	1203: yekbar.ErrUnavailable, // ER_TOO_MANY_USER_CONNECTIONS
	1226: yekbar.ErrUnavailable, // ER_USER_LIMIT_REACHED
	1429: yekbar.ErrUnavailable, // ER_CONNECT_TO_FOREIGN_DATA_SOURCE
	1461: yekbar.ErrUnavailable, // ER_MAX_PREPARED_STMT_COUNT_REACHED: the limit is for all sessions together
	1637: yekbar.ErrUnavailable, // ER_TOO_MANY_CONCURRENT_TRXS
	1927: yekbar.ErrUnavailable, // MariaDB ER_CONNECTION_KILLED
	3032: yekbar.ErrUnavailable, // ER_SERVER_OFFLINE_MODE
	3168: yekbar.ErrUnavailable, // MySQL ER_SERVER_ISNT_AVAILABLE
	3169: yekbar.ErrUnavailable, // MySQL ER_SESSION_WAS_KILLED
	4031: yekbar.ErrUnavailable, // MySQL ER_CLIENT_INTERACTION_TIMEOUT

	// A proxy has lost its server, and passes on the number of a client's error.
	2002: yekbar.ErrUnavailable, // CR_CONNECTION_ERROR
	2003: yekbar.ErrUnavailable, // CR_CONN_HOST_ERROR
	2005: yekbar.ErrUnavailable, // CR_UNKNOWN_HOST
	2006: yekbar.ErrUnavailable, // CR_SERVER_GONE_ERROR
	2013: yekbar.ErrUnavailable, // CR_SERVER_LOST
	2055: yekbar.ErrUnavailable, // CR_SERVER_LOST_EXTENDED

	// ProxySQL's own errors: see proxysql.com/documentation/error-codes.
	9001: yekbar.ErrUnavailable, // no connection to the host group in time
	9002: yekbar.ErrUnavailable, // too many failed connections to the host group
	9003: yekbar.ErrEnvironment, // it doesn't support the command
	9004: yekbar.ErrUnavailable, // the server is offline
	9005: yekbar.ErrEnvironment, // as 9006, for a prepared statement
	9006: yekbar.ErrEnvironment, // a query rule leads out of the host group to which the connection is locked

	1004: yekbar.ErrEnvironment, // ER_CANT_CREATE_FILE
	1016: yekbar.ErrEnvironment, // ER_CANT_OPEN_FILE
	1021: yekbar.ErrEnvironment, // ER_DISK_FULL
	1024: yekbar.ErrEnvironment, // ER_ERROR_ON_READ
	1026: yekbar.ErrEnvironment, // ER_ERROR_ON_WRITE
	1030: yekbar.ErrEnvironment, // ER_GET_ERRNO: the storage engine's error, such as no space left
	1034: yekbar.ErrEnvironment, // ER_NOT_KEYFILE: index corrupt
	1035: yekbar.ErrEnvironment, // ER_OLD_KEYFILE
	1036: yekbar.ErrEnvironment, // ER_OPEN_AS_READONLY
	1044: yekbar.ErrEnvironment, // ER_DBACCESS_DENIED_ERROR
	1045: yekbar.ErrEnvironment, // ER_ACCESS_DENIED_ERROR
	1049: yekbar.ErrEnvironment, // ER_BAD_DB_ERROR
	1054: yekbar.ErrEnvironment, // ER_BAD_FIELD_ERROR: unknown column
	1104: yekbar.ErrEnvironment, // ER_TOO_BIG_SELECT: max_join_size
	1114: yekbar.ErrEnvironment, // ER_RECORD_FILE_FULL
	1129: yekbar.ErrEnvironment, // ER_HOST_IS_BLOCKED
	1130: yekbar.ErrEnvironment, // ER_HOST_NOT_PRIVILEGED
	1142: yekbar.ErrEnvironment, // ER_TABLEACCESS_DENIED_ERROR
	1143: yekbar.ErrEnvironment, // ER_COLUMNACCESS_DENIED_ERROR
	1146: yekbar.ErrEnvironment, // ER_NO_SUCH_TABLE
	1175: yekbar.ErrEnvironment, // ER_UPDATE_WITHOUT_KEY_IN_SAFE_MODE: sql_safe_updates
	1194: yekbar.ErrEnvironment, // ER_CRASHED_ON_USAGE
	1195: yekbar.ErrEnvironment, // ER_CRASHED_ON_REPAIR
	1227: yekbar.ErrEnvironment, // ER_SPECIFIC_ACCESS_DENIED_ERROR
	1251: yekbar.ErrEnvironment, // ER_NOT_SUPPORTED_AUTH_MODE
	1290: yekbar.ErrEnvironment, // ER_OPTION_PREVENTS_STATEMENT: --read-only
	1370: yekbar.ErrEnvironment, // ER_PROCACCESS_DENIED_ERROR
	1524: yekbar.ErrEnvironment, // ER_PLUGIN_IS_NOT_LOADED
	1534: yekbar.ErrEnvironment, // ER_BINLOG_ROW_LOGGING_FAILED
	1598: yekbar.ErrEnvironment, // ER_BINLOG_LOGGING_IMPOSSIBLE
	1665: yekbar.ErrEnvironment, // ER_BINLOG_STMT_MODE_AND_ROW_ENGINE: binlog_format is STATEMENT
	1698: yekbar.ErrEnvironment, // ER_ACCESS_DENIED_NO_PASSWORD_ERROR
	1712: yekbar.ErrEnvironment, // ER_INDEX_CORRUPT
	1785: yekbar.ErrEnvironment, // ER_GTID_UNSAFE_NON_TRANSACTIONAL_TABLE: enforce_gtid_consistency forbids the statement
	1792: yekbar.ErrEnvironment, // ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION
	1820: yekbar.ErrEnvironment, // ER_MUST_CHANGE_PASSWORD
	1836: yekbar.ErrEnvironment, // ER_READ_ONLY_MODE
	1862: yekbar.ErrEnvironment, // ER_MUST_CHANGE_PASSWORD_LOGIN
	1878: yekbar.ErrEnvironment, // ER_TEMP_FILE_WRITE_FAILURE
	1932: yekbar.ErrEnvironment, // MariaDB ER_NO_SUCH_TABLE_IN_ENGINE
	3098: yekbar.ErrEnvironment, // MySQL ER_BEFORE_DML_VALIDATION_ERROR: Group Replication refuses the table
	3118: yekbar.ErrEnvironment, // MySQL ER_ACCOUNT_HAS_BEEN_LOCKED
	3159: yekbar.ErrEnvironment, // MySQL ER_SECURE_TRANSPORT_REQUIRED
	3161: yekbar.ErrEnvironment, // MySQL ER_DISABLED_STORAGE_ENGINE
	3675: yekbar.ErrEnvironment, // MySQL ER_DISK_FULL_NOWAIT
	3750: yekbar.ErrEnvironment, // MySQL ER_TABLE_WITHOUT_PK: sql_require_primary_key
	3955: yekbar.ErrEnvironment, // MySQL ER_USER_ACCESS_DENIED_FOR_USER_ACCOUNT_BLOCKED_BY_PASSWORD_LOCK
	4151: yekbar.ErrEnvironment, // MariaDB ER_ACCOUNT_HAS_BEEN_LOCKED

	// A restore can leave these out. For routines, see sqlscan.ClassifyMySQL.
	1017: yekbar.ErrEnvironment, // ER_FILE_NOT_FOUND
	1033: yekbar.ErrEnvironment, // ER_NOT_FORM_FILE
	1115: yekbar.ErrEnvironment, // ER_UNKNOWN_CHARACTER_SET
	1126: yekbar.ErrEnvironment, // ER_CANT_OPEN_LIBRARY
	1128: yekbar.ErrEnvironment, // ER_FUNCTION_NOT_DEFINED
	1176: yekbar.ErrEnvironment, // ER_KEY_DOES_NOT_EXITS: an index in a hint
	1191: yekbar.ErrEnvironment, // ER_FT_MATCHING_KEY_NOT_FOUND
	1273: yekbar.ErrEnvironment, // ER_UNKNOWN_COLLATION
	1286: yekbar.ErrEnvironment, // ER_UNKNOWN_STORAGE_ENGINE
	1298: yekbar.ErrEnvironment, // ER_UNKNOWN_TIME_ZONE: the tables of time zones are empty
	1356: yekbar.ErrEnvironment, // ER_VIEW_INVALID
	1446: yekbar.ErrEnvironment, // MariaDB ER_MALFORMED_DEFINER
	1449: yekbar.ErrEnvironment, // ER_NO_SUCH_USER: a definer
	1457: yekbar.ErrEnvironment, // ER_SP_PROC_TABLE_CORRUPT
	1477: yekbar.ErrEnvironment, // ER_FOREIGN_SERVER_DOESNT_EXIST
	1526: yekbar.ErrEnvironment, // ER_NO_PARTITION_FOR_GIVEN_VALUE
	1558: yekbar.ErrEnvironment, // ER_COL_COUNT_DOESNT_MATCH_PLEASE_UPDATE: system tables of another version
	1630: yekbar.ErrEnvironment, // ER_FUNC_INEXISTENT_NAME_COLLISION
	1728: yekbar.ErrEnvironment, // ER_CANNOT_LOAD_FROM_TABLE_V2
	1735: yekbar.ErrEnvironment, // ER_UNKNOWN_PARTITION
	1812: yekbar.ErrEnvironment, // ER_TABLESPACE_MISSING
	1814: yekbar.ErrEnvironment, // ER_TABLESPACE_DISCARDED
	1959: yekbar.ErrEnvironment, // MariaDB ER_INVALID_ROLE
	3530: yekbar.ErrEnvironment, // MySQL ER_ROLE_NOT_GRANTED
	4084: yekbar.ErrEnvironment, // MariaDB ER_SEQUENCE_RUN_OUT
	4089: yekbar.ErrEnvironment, // MariaDB ER_NOT_SEQUENCE: it was restored as a table
	4091: yekbar.ErrEnvironment, // MariaDB ER_UNKNOWN_SEQUENCES
}

// ClassifySQLite is ClassifySQLState for SQLite's result codes, primary or
// extended (sqlite.org/rescode.html).
//
// For SQLITE_ERROR it returns nil. SQLite returns this code for a function that
// fails, but also for every error in a statement's text, such as a missing table.
// So the store must find out whether SQLite can compile the text.
func ClassifySQLite(code int) error {
	if class, ok := sqliteCodes[code]; ok {
		return class
	}
	return sqliteCodes[code&0xff]
}

var sqliteCodes = map[int]error{
	3:   yekbar.ErrEnvironment, // SQLITE_PERM
	5:   yekbar.ErrUnavailable, // SQLITE_BUSY: another process writes
	6:   yekbar.ErrTransient,   // SQLITE_LOCKED: by another connection of this process, with a shared cache
	7:   yekbar.ErrTransient,   // SQLITE_NOMEM: perhaps caused by this message, so it must not be retried forever
	8:   yekbar.ErrEnvironment, // SQLITE_READONLY
	10:  yekbar.ErrEnvironment, // SQLITE_IOERR
	11:  yekbar.ErrEnvironment, // SQLITE_CORRUPT
	13:  yekbar.ErrEnvironment, // SQLITE_FULL
	14:  yekbar.ErrEnvironment, // SQLITE_CANTOPEN
	15:  yekbar.ErrUnavailable, // SQLITE_PROTOCOL: too many readers and writers start at once
	17:  yekbar.ErrTransient,   // SQLITE_SCHEMA: the schema changed while a statement was prepared
	22:  yekbar.ErrEnvironment, // SQLITE_NOLFS
	23:  yekbar.ErrEnvironment, // SQLITE_AUTH
	26:  yekbar.ErrEnvironment, // SQLITE_NOTADB
	257: yekbar.ErrEnvironment, // SQLITE_ERROR_MISSING_COLLSEQ
	517: yekbar.ErrTransient,   // SQLITE_BUSY_SNAPSHOT: another transaction wrote; begin again
}
