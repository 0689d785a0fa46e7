package httpkey

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"net/http"
	"slices"
	"strings"
)

// GraphQL, JSON-RPC, SOAP and XML-RPC can report a failure with the status 200. This file finds
// such a failure in the answer, and protocol.go finds the protocol in the request.

// judge returns the status that an answer stands for: from 400 on, its change is rolled back.
// requestBody is the body of r.
func (h *Handler[Tx]) judge(a *answer, r *http.Request, requestBody []byte) (int, error) {
	if a.status >= http.StatusBadRequest {
		return a.status, nil
	}
	status, err := a.callStatus()
	if err != nil || status >= http.StatusBadRequest {
		return status, err
	}

	var hasFailed bool
	if h.config.Failed != nil {
		hasFailed = h.config.Failed(a.header, a.plainBody())
	} else {
		hasFailed = failedInItsProtocol(r, requestBody, a.plainBody())
	}
	if hasFailed {
		return http.StatusBadRequest, nil
	}
	return status, nil
}

// failedInItsProtocol is the default of Config.Failed. The answer alone doesn't tell, because an
// ordinary API may answer a success with the same members. The request is read only if the answer
// looks like a failure.
func failedInItsProtocol(r *http.Request, requestBody, answerBody []byte) bool {
	if isFault(answerBody) {
		return isXMLCall(r, requestBody)
	}

	calls := callsIn(answerBody)
	switch {
	case all(calls, jsonCall.failedAsJSONRPC):
		// A notification gets no answer. So if a batch has more calls than answers, the other
		// calls may have succeeded.
		sent := countJSONRPC(requestBody)
		return 0 < sent && sent <= len(calls)
	case all(calls, jsonCall.failedAsGraphQL):
		return isGraphQL(r, requestBody)
	}
	return false
}

// FailedCall is a Config.Failed for JSON-RPC, GraphQL, SOAP and XML-RPC. It reports whether
// the answer has errors and no result. Unlike the default, it doesn't look at the request. Use it
// if your requests have a form of their own, such as a mutation that is named in the path.
//
// If only some calls or mutations of a request fail, it returns false, because the client is
// told that the others took effect. Undo each failed one with a savepoint.
func FailedCall(_ http.Header, body []byte) bool {
	// Without "data", the errors may be those of another API, such as the refused rows of an import.
	hasFailed := func(c jsonCall) bool { return c.failedAsJSONRPC() || (c.Data != nil && c.failedAsGraphQL()) }
	return isFault(body) || all(callsIn(body), hasFailed)
}

// all reports whether list has elements, and each of them passes the test.
func all[T any](list []T, test func(T) bool) bool {
	return len(list) > 0 && !slices.ContainsFunc(list, func(v T) bool { return !test(v) })
}

// A jsonCall is an answer of JSON-RPC 2.0 or GraphQL.
type jsonCall struct {
	JSONRPC string
	Error   any

	Data   json.RawMessage
	Errors []struct{ Message string }
}

// callsIn returns the calls in an answer, or nil if none of them can have failed.
func callsIn(body []byte) []jsonCall {
	if !bytes.Contains(body, []byte(`"error`)) {
		return nil
	}
	return decodeBatch[jsonCall](body)
}

// decodeBatch reads one JSON object, or an array of objects. It returns nil for other text.
func decodeBatch[T any](text []byte) []T {
	text = bytes.TrimSpace(text)
	if bytes.HasPrefix(text, []byte("{")) {
		text = slices.Concat([]byte("["), text, []byte("]"))
	}
	var batch []T
	if json.Unmarshal(text, &batch) != nil {
		return nil
	}
	return batch
}

func (c jsonCall) failedAsJSONRPC() bool { return c.JSONRPC != "" && c.Error != nil }

func (c jsonCall) failedAsGraphQL() bool {
	return c.JSONRPC == "" && len(c.Errors) > 0 && c.Errors[0].Message != "" && !c.hasData()
}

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

// newXMLDecoder returns a decoder of a document, or nil if text doesn't begin like XML.
func newXMLDecoder(text []byte) *xml.Decoder {
	text = bytes.TrimSpace(bytes.TrimPrefix(text, []byte("\uFEFF")))
	if !bytes.HasPrefix(text, []byte("<")) {
		return nil
	}
	if bytes.HasPrefix(text, []byte("<?xml")) {
		_, text, _ = bytes.Cut(text, []byte("?>")) // the package xml refuses all encodings but UTF-8
	}
	return xml.NewDecoder(bytes.NewReader(text))
}

// isFault reports whether a body is a fault of SOAP or XML-RPC.
func isFault(body []byte) bool {
	d := newXMLDecoder(body)
	if d == nil {
		return false
	}

	var path []string
	for {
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
