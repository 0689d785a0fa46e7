package httpkey

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"net/http"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
)

var committedFailure = yekbar.Warning{
	Text: "a request was committed although its answer reports a failure of JSON-RPC, GraphQL, SOAP or XML-RPC, because its status is below 400",
	Mend: "set httpkey.Config.Failed to httpkey.FailedCall, or to a function of your own",
}

// judge returns the status that an answer stands for: from 400 on, its change is rolled back.
func (h *Handler[Tx]) judge(a *answer, route string) (int, error) {
	if a.status >= http.StatusBadRequest {
		return a.status, nil
	}
	status, err := a.callStatus()
	switch {
	case err != nil, status >= http.StatusBadRequest:
	case h.config.Failed == nil:
		// Only a warning: a function may store a declined payment on purpose.
		if some, _ := failures(a.plainBody()); some {
			h.warnings.Saw(h.config.Logger, committedFailure, "handler", h.consumer.Name(), "route", route)
		}
	case h.config.Failed(a.header, a.plainBody()):
		status = http.StatusBadRequest
	}
	return status, err
}

// FailedCall is a Config.Failed for JSON-RPC, GraphQL, SOAP and XML-RPC. It reports whether
// the answer has errors and no result.
//
// If only some calls or mutations of a request fail, it returns false, because the client is
// told that the others took effect. Undo each failed one with a savepoint.
func FailedCall(_ http.Header, body []byte) bool {
	_, all := failures(body)
	return all
}

// failures reports whether some of the calls in an answer have failed, and whether all have.
func failures(body []byte) (some, all bool) {
	body = bytes.TrimSpace(body)
	switch {
	case bytes.HasPrefix(body, []byte("<")):
		fault := isFault(body)
		return fault, fault
	case !bytes.Contains(body, []byte(`"error`)):
		return false, false
	case body[0] == '{':
		body = slices.Concat([]byte("["), body, []byte("]"))
	}
	var batch []jsonCall
	if json.Unmarshal(body, &batch) != nil {
		return false, false
	}
	some = slices.ContainsFunc(batch, jsonCall.hasErrors)
	return some, some && !slices.ContainsFunc(batch, jsonCall.hasResult)
}

// A jsonCall is an answer of JSON-RPC 2.0 or GraphQL.
type jsonCall struct {
	JSONRPC string
	Error   any

	Data   json.RawMessage
	Errors []struct {
		Message string
		Path    []any
	}
}

// hasErrors doesn't count the "errors" of other APIs, such as the refused rows of an import.
// GraphQL has "data" whenever a mutation has run, and names the failed field in a path.
func (c jsonCall) hasErrors() bool {
	if c.JSONRPC != "" {
		return c.Error != nil
	}
	return len(c.Errors) > 0 && c.Errors[0].Message != "" && c.Data != nil && (c.Errors[0].Path != nil || !c.hasData())
}

func (c jsonCall) hasResult() bool { return !c.hasErrors() || c.hasData() }

func (c jsonCall) hasData() bool {
	var fields map[string]any
	if c.Data != nil && json.Unmarshal(c.Data, &fields) != nil {
		return true
	}
	for name, value := range fields {
		if value != nil && name != "__typename" {
			return true
		}
	}
	return false
}

// isFault reports whether a body is a fault of SOAP or XML-RPC.
func isFault(body []byte) bool {
	if bytes.HasPrefix(body, []byte("<?xml")) {
		_, body, _ = bytes.Cut(body, []byte("?>")) // the package xml refuses all encodings but UTF-8
	}
	var path []string
	for d := xml.NewDecoder(bytes.NewReader(body)); ; {
		token, err := d.Token()
		if err != nil {
			return false
		}
		switch t := token.(type) {
		case xml.EndElement:
			path = path[:len(path)-1]
		case xml.StartElement:
			path = append(path, t.Name.Local)
			switch strings.Join(path, "/") {
			case "Envelope/Body/Fault", "methodResponse/fault":
				return true
			case "Envelope", "Envelope/Body", "methodResponse":
			default:
				if len(path) == 1 || path[1] != "Header" {
					return false
				}
			}
		}
	}
}
