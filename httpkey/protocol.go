package httpkey

import (
	"bytes"
	"encoding/xml"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

// This file finds out whether a request is a call of GraphQL, JSON-RPC, SOAP or XML-RPC.

// countJSONRPC returns the number of calls of JSON-RPC 2.0 in a body, with notifications.
func countJSONRPC(body []byte) int {
	type call struct{ JSONRPC, Method string }
	batch := decodeBatch[call](body)
	if !all(batch, func(c call) bool { return c.JSONRPC != "" && c.Method != "" }) {
		return 0
	}
	return len(batch)
}

// isXMLCall reports whether a request is one of SOAP or XML-RPC.
func isXMLCall(r *http.Request, body []byte) bool {
	// These headers also mark a call whose envelope is one of several parts.
	if len(r.Header.Values("SOAPAction")) > 0 || strings.Contains(r.Header.Get("Content-Type"), "application/soap+xml") {
		return true
	}

	d := newXMLDecoder(body)
	if d == nil {
		return false
	}
	for {
		token, err := d.Token()
		if err != nil {
			return false
		}
		if root, ok := token.(xml.StartElement); ok {
			return root.Name.Local == "Envelope" || root.Name.Local == "methodCall"
		}
	}
}

// isGraphQL reports whether a request is one of GraphQL, in any of the usual encodings.
func isGraphQL(r *http.Request, body []byte) bool {
	if graphQLDocument.MatchString(r.URL.Query().Get("query")) {
		return true
	}

	mediaType, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // without one, the body decides
	switch mediaType {
	case "application/graphql":
		return true
	case "multipart/form-data":
		body = uploadOperations(body, parameters["boundary"])
	case "application/x-www-form-urlencoded": // curl also sends JSON under this type
		form, _ := url.ParseQuery(string(body)) // the valid fields are enough
		if graphQLDocument.MatchString(form.Get("query")) {
			return true
		}
	}
	return all(decodeBatch[graphQLRequest](body), graphQLRequest.isValid)
}

// uploadOperations returns the JSON of a GraphQL request that uploads files, or nil. It is the
// first part of the form.
func uploadOperations(body []byte, boundary string) []byte {
	part, err := multipart.NewReader(bytes.NewReader(body), boundary).NextPart()
	if err != nil || part.FormName() != "operations" {
		return nil
	}
	operations, _ := io.ReadAll(part) // a part that is cut off is no valid JSON
	return operations
}

// A graphQLRequest has a document, or names one that the server has stored.
type graphQLRequest struct {
	Query      string
	Extensions struct{ PersistedQuery any }
}

func (r graphQLRequest) isValid() bool {
	return graphQLDocument.MatchString(r.Query) || r.Extensions.PersistedQuery != nil
}

// graphQLDocument matches the beginning of a document. Other APIs have a member "query" too, with
// search terms, SQL or JSON.
var graphQLDocument = regexp.MustCompile(`^` + graphQLSpace + `(?:` +
	`(?:query|mutation|subscription)\b` + graphQLSpace + `\w*` + graphQLSpace + `[({@]` +
	`|fragment\s+\w+\s+on\s` +
	`|\{` + graphQLSpace + `[A-Za-z_.])`)

// graphQLSpace matches the text that GraphQL ignores: spaces, commas and comments.
const graphQLSpace = `(?:[\s,\x{FEFF}]|#[^\r\n]*[\r\n])*`
