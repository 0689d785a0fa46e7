package errortext

import (
	"strings"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// This file knows the names and codes that have the shape of a value, but identify a failure.

// An author is the writer of a step of an error.
type author uint8

const (
	programmer author = iota // may put a value anywhere
	library                  // Go or Yekbar, which quote their values
	database                 // or its driver; it quotes values, and names too
)

// authorAfter returns the author of the rest of an error, which follows a step.
func authorAfter(step, rest string) author {
	switch step {
	case "sql", "SQL logic error", "no such column", "no such table", "constraint failed",
		"UNIQUE constraint failed", "NOT NULL constraint failed", "CHECK constraint failed":
		return database
	case "json", "runtime error", "interface conversion", "tls", "x509", "sqlstore", "pgxstore":
		return library
	}
	switch {
	case step == "pq", isSeverity(step) && strings.Contains(rest, "(SQLSTATE"):
		if !strings.Contains(rest, "P0001)") { // RAISE
			return database
		}
	case hasForm(step, "Error 9999") && !strings.HasPrefix(step, "Error 1644"): // 1644 is SIGNAL
		return database
	case strings.HasPrefix(step, "yekbar"):
		return library
	}
	return programmer
}

// isSeverity reports whether a step is the first word of PostgreSQL's errors, in the server's language.
func isSeverity(step string) bool {
	switch step {
	case "ERROR", "FATAL", "FEHLER", "ERREUR", "ERRORE", "ERRO", "FEL", "BŁĄD", "HATA", "ОШИБКА", "ПОМИЛКА":
		return true
	}
	return false
}

// quotedNameEnd returns the end of the quoted name of a table, column, constraint or the like
// that begins at i, or i.
func (r *reader) quotedNameEnd(i int) int {
	before := r.text[:i]
	if r.author == programmer && !hasAnySuffix(before, "Field validation for ", "' failed on the ") { // of go-playground/validator
		return i
	}
	mark, size := utf8.DecodeRuneInString(r.text[i:])
	length := strings.IndexAny(r.text[i+size:], closingMarks(mark))
	if length < 0 {
		return i
	}
	name, rest := strings.TrimSpace(r.text[i+size:][:length]), r.text[i+size+length+size:]
	if rest != "" && !strings.Contains(" .,:;)\n", rest[:1]) {
		return i
	}
	end, digits := tokenEnd(name, 0)
	isName := end == len(name)
	switch {
	case r.author == programmer:
	case r.author == library:
		isName = isName && (strings.HasSuffix(before, "no handler for type ") || (!digits && strings.HasSuffix(before, "json: unknown field ")))
	case strings.HasSuffix(before, "' in "): // the clause of an unknown column
		isName = name == "field list" || strings.HasSuffix(name, " clause") || (!digits && name == strings.ToUpper(name))
	case !strings.HasPrefix(r.text[r.databaseAt:], "ERROR:") && quotesOnlyNames(rest): // in another language
	case mark != '`':
		isName = isName && (namesObject(before) || hasAnySuffix(before, " for key ", ", name "))
	}
	if !isName {
		return i
	}
	return len(r.text) - len(rest)
}

// quotesOnlyNames reports whether the rest of an error has PostgreSQL's code for a violated
// constraint, a missing column or a missing table.
func quotesOnlyNames(rest string) bool {
	_, code, _ := strings.Cut(rest, "(SQLSTATE ")
	return hasForm(code, "23") || hasForm(code, "42703") || hasForm(code, "42P01")
}

// namesObject reports whether the name of an object of the database follows a text.
func namesObject(before string) bool {
	switch lastWord(before) {
	case "column", "Column", "relation", "table", "Table", "constraint", "Constraint", "index", "sequence", "view", "View",
		"schema", "function", "FUNCTION", "procedure", "PROCEDURE", "trigger", "type", "enum", "domain", "collation", "encoding",
		"policy", "Field", "reference":
		return !strings.HasSuffix(before, ": ") // a value follows "invalid input value for enum type: "
	}
	return false
}

// codeEnd returns the end of the code or name that begins with a word with digits. If that
// word is a value, it returns begin.
func (r *reader) codeEnd(begin, end int) int {
	before, word, after := r.text[:begin], r.text[begin:end], r.text[end:]
	var kept bool
	switch {
	case len(word) == 3 && hasForm(word, "999") && word[0] >= '2' && word[0] <= '5' && isStatus(before, after):
		return end + statusTextLength(after)
	case r.author == database && strings.HasSuffix(before, "("):
		isCode := after == ")" && len(word) <= len("22P02") // of lib/pq or SQLite
		kept = isCode || hasAnySuffix(before, "character varying(", "character(")
	case isDigit(word[0]):
		kept = hasAnySuffix(before, "dest[", "args[", "argument $", "parameter $", "column index ", "yekbar: statement ", "HTTP/", "(SQLSTATE=")
	default:
		kept = isKnownWord(word) || beginsPlace(after) || hasAnySuffix(before, "Go struct field ", "Go struct field .", "(col: ") ||
			(r.author == library && strings.HasSuffix(before, "of type ")) ||
			(r.author == database && (namesObject(before) || hasAnySuffix(before, "constraint failed: ", "no such column: ", "no such table: ", "column named ")))
	}
	if kept {
		return end
	}
	return begin
}

// beginsPlace reports whether a text begins like " (shop.go:42)". A function stands before that.
func beginsPlace(text string) bool {
	file, ok := strings.CutPrefix(text, " (")
	if !ok {
		return false
	}
	end, _ := tokenEnd(file, 0)
	return strings.HasSuffix(file[:end], ".go") && hasForm(file[end:], ":9")
}

// isStatus reports whether the three digits between two texts are a status of HTTP or SMTP.
func isStatus(before, after string) bool {
	switch lastWord(before) {
	case "status", "Status", "StatusCode", "HTTP", "http", "answered", "responded":
		return true
	case "returned", "replied", "said", "API":
		if after == "" || after[0] == ':' {
			return true
		}
	case "code":
		return strings.EqualFold(lastWord(strings.TrimRight(before[:strings.LastIndex(before, "code")], "_")), "status")
	}
	return statusTextLength(after) > 0 || hasForm(after, ` "9.9.9`)
}

// statusTexts are the usual ones. Package net/http has all, but would make programs larger.
var statusTexts = []string{
	" Moved Permanently", " Found", " See Other", " Temporary Redirect", " Permanent Redirect", " Created", " Accepted",
	" Bad Request", " Unauthorized", " Payment Required", " Forbidden", " Not Found", " Method Not Allowed", " Not Acceptable",
	" Proxy Authentication Required", " Request Timeout", " Conflict", " Gone", " Precondition Failed", " Request Entity Too Large",
	" Unsupported Media Type", " Unprocessable Entity", " Locked", " Too Early", " Too Many Requests",
	" Internal Server Error", " Not Implemented", " Bad Gateway", " Service Unavailable", " Gateway Timeout",
	" 9.9.999", " 9.9.99", " 9.9.9", // of SMTP
}

func statusTextLength(after string) int {
	for _, text := range statusTexts {
		if hasForm(after, text) {
			return len(text)
		}
	}
	return 0
}

// isTypeOrIndex reports whether the bracket between two texts belongs to a Go type, or to
// the number of a column or argument in an error of pgx.
func isTypeOrIndex(before, after string) bool {
	return (hasAnySuffix(before, "dest", "args") && hasForm(after, "9")) || (strings.HasSuffix(before, "map") && strings.HasPrefix(after, "string]"))
}

// isTag reports whether a text begins like "[billing] ".
func isTag(text string) bool {
	end, digits := tokenEnd(text, 1)
	return !digits && strings.HasPrefix(text[end:], "] ") && isLower(text[1])
}

// appendAroundCode appends a value. If that is a provider's answer in JSON, it leaves out the
// error code, such as api_key_expired.
func appendAroundCode(found []plain.Span, text string, value plain.Span) []plain.Span {
	if !strings.HasSuffix(text[:value.Begin], "{") {
		return append(found, value)
	}
	for _, field := range []string{`"code":"`, `"code": "`, `"error":"`, `"error": "`} {
		_, rest, _ := strings.Cut(text[value.Begin:value.End], field)
		if code, _, closed := strings.Cut(rest, `"`); closed && isProse(code) && strings.Contains(code, "_") && !strings.Contains(code, " ") {
			at := value.End - len(rest)
			return append(found, plain.Span{Begin: value.Begin, End: at}, plain.Span{Begin: at + len(code), End: value.End})
		}
	}
	return append(found, value)
}

// namesError reports whether the words of an error follow "name=".
func namesError(name string) bool {
	return name == "err" || name == "error" || name == "op" || name == "step"
}

// isKnownWord reports whether a word with digits or capitals is a term of Go, of a protocol or of Yekbar.
func isKnownWord(word string) bool {
	switch word {
	case "int8", "int16", "int32", "int64", "uint8", "uint16", "uint32", "uint64", "float32", "float64", "int2", "int4", "float4", "float8",
		"UTF-8", "UTF8", "utf8", "utf8mb4", "base64", "sha256", "x509", "oauth2", "http2", "s3", "S3",
		"ERROR", "Error", "NULL", "JSON", "EOF", "GET", "POST", "PUT", "Retry-After", "Idempotency-Key", "Content-Type",
		"Go", "Yekbar", "Kafka", "Redis", "Galera", "Config", "Close", "Scan", "Next", "Commit", "Rollback", "Run", "Rate", "Timeout",
		"Invalid", "Denied", "Expired", "Failed",
		"Unauthenticated", "Unavailable", "Internal", "Unknown", "Canceled", "Aborted", "Unimplemented": // of gRPC
		return true
	}
	return false
}

// isFiller reports whether a word adds nothing to the name of a step.
func isFiller(word string) bool {
	switch word {
	case "the", "a", "an", "to", "of", "for", "from", "with", "at", "in", "and", "such", "not", "while",
		"failed", "error", "unable", "cannot", "can't", "could", "couldn't":
		return true
	}
	return false
}

func hasAnySuffix(text string, suffixes ...string) bool {
	for _, suffix := range suffixes {
		if strings.HasSuffix(text, suffix) {
			return true
		}
	}
	return false
}
