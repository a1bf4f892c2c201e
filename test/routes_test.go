package test

import (
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/reference"
)

// openAPI has the parts of an OpenAPI document that the table of routes shows.
type openAPI struct {
	Paths      map[string]map[string]json.RawMessage
	Components struct{ Parameters map[string]parameter }
}

type operation struct {
	Summary    string
	Parameters []parameter
}

type parameter struct {
	Ref      string `json:"$ref"`
	Name, In string
}

// names returns the parameters of op that are in a part of the request, such as "query".
func (api *openAPI) names(op operation, in string) string {
	var names []string
	for _, p := range op.Parameters {
		if p.Ref != "" {
			p = api.Components.Parameters[path.Base(p.Ref)]
		}
		if p.In == in {
			names = append(names, reference.Code(p.Name))
		}
	}
	return strings.Join(names, ", ")
}

// TestReferenceOfRoutes checks that the routes in docs/http.md are current.
func TestReferenceOfRoutes(t *testing.T) {
	var api openAPI
	if err := json.Unmarshal([]byte(readPage(t, "server/httpapi/openapi.json")), &api); err != nil {
		t.Fatal(err)
	}
	table := reference.Head("request", "purpose", "query parameters", "headers")
	for _, route := range slices.Sorted(maps.Keys(api.Paths)) {
		for _, method := range []string{"GET", "HEAD", "PUT", "POST", "DELETE"} {
			text, ok := api.Paths[route][strings.ToLower(method)]
			if !ok {
				continue
			}
			var op operation
			if err := json.Unmarshal(text, &op); err != nil {
				t.Fatal(err)
			}
			table += reference.Row(reference.Code(method+" "+route), op.Summary, api.names(op, "query"), api.names(op, "header"))
		}
	}
	reference.Check(t, "../http.md", "routes", table)
}
