package sqlscan

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/errorclass"
)

// Some codes stand both for a mistake of the handler and for an object that the database
// lacks, as after an incomplete restore. The rest of the error tells them apart.

// ClassifyPostgreSQL is errorclass.ClassifySQLState for a whole error. routine is the function of
// the server that reported it.
func ClassifyPostgreSQL(code, routine, message string) error {
	lacks := false
	switch code {
	case "22023": // invalid_parameter_value; a server in another language is not understood
		lacks = routine == "call_string_check_hook" && strings.HasPrefix(message, `role "`)
	case "23514": // check_violation
		lacks = routine == "ExecFindPartition"
	case "55000": // a materialized view is not filled, a view lacks its trigger, or a published table its key
		lacks = slices.Contains([]string{"ExecOpenScanRelation", "error_view_not_updatable", "rewriteTargetView", "CheckValidResultRel", "CheckCmdReplicaIdentity"}, routine)
	}
	if lacks {
		return yekbar.ErrEnvironment
	}
	return errorclass.ClassifySQLState(code)
}

// ClassifyMySQL is errorclass.ClassifyMySQL for a whole error.
func ClassifyMySQL(number uint16, message string) error {
	// ER_SP_DOES_NOT_EXIST has the keyword of the missing object in every language.
	if number == 1305 && !strings.Contains(" "+message, " SAVEPOINT ") {
		return yekbar.ErrEnvironment
	}
	return errorclass.ClassifyMySQL(number)
}
