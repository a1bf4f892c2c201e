package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/httpapi"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// overHTTP has the methods that the HTTP API uses.
var overHTTP = map[string]bool{
	"Get": true, "Stat": true, "Set": true, "Del": true, "Txn": true, "List": true, "Log": true,
	"Register": true, "Status": true, "Watch": true,
}

// byHTTP sends a request to the handler of the HTTP API. It returns code -1 if HTTP
// has no equivalent of the request.
func byHTTP(ctx context.Context, conn testCaller, m protoreflect.MethodDescriptor, req proto.Message) ([]proto.Message, doozerpb.Code) {
	method, target, head, body := httpForm(req)
	if !overHTTP[string(m.Name())] || method == "" {
		return nil, -1
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	h := httpapi.New(httpapi.Config{Node: conn.n.InProcessAPI(), Caller: func(r *http.Request) (context.Context, error) {
		return WithCaller(r.Context(), &net.TCPAddr{}, credentials.TLSInfo{}, r.Header.Get("Authorization")), nil
	}})
	r := httptest.NewRequestWithContext(ctx, method, target, strings.NewReader(body))
	r.Host = "h"
	r.Header.Set("Content-Length", fmt.Sprint(len(body)))
	for name, value := range head {
		r.Header.Set(name, value)
	}
	if conn.basic {
		r.SetBasicAuth("ignored", conn.token)
	} else if conn.token != "" {
		r.Header.Set("Authorization", "Bearer "+conn.token)
	}
	w := &firstEvent{httptest.NewRecorder(), cancel}
	h.ServeHTTP(w, r)
	code := doozerpb.Code(doozerpb.Code_value[w.Header().Get("Doozer-Code")])
	answer := ownTimes.ReplaceAllString(w.Body.String(), "$1")
	return []proto.Message{wrapperspb.String(answer)}, code
}

// ownTimes matches the values in JSON that clearOwnValues removes from protobuf
// messages.
var ownTimes = regexp.MustCompile(`"(age_ms|started|db_size|disk_free|clock)":[^,}]+`)

// firstEvent cancels a watch after its first event or its snapshot.
type firstEvent struct {
	*httptest.ResponseRecorder
	cancel func()
}

func (f *firstEvent) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("event: progress")) || bytes.Contains(p, []byte(`"last":true`)) {
		defer f.cancel()
	}
	return f.ResponseRecorder.Write(p)
}

// httpForm returns the HTTP request that is equivalent to req, or an empty method
// if HTTP has none.
func httpForm(req proto.Message) (method, target string, head map[string]string, body string) {
	query := url.Values{}
	number := func(name string, n int64) {
		if n != 0 {
			query.Set(name, fmt.Sprint(n))
		}
	}
	flag := func(name string, on bool) {
		if on {
			query.Set(name, "")
		}
	}
	text := func(name, s string) {
		if s != "" {
			query.Set(name, s)
		}
	}
	path := "/v1/" + strings.ToLower(strings.TrimSuffix(string(req.ProtoReflect().Descriptor().Name()), "Request"))
	file := func(name string) string { return (&url.URL{Path: "/v1/files" + name}).String() }
	method = "GET"
	switch r := req.(type) {
	case *doozerpb.GetRequest:
		path = file(r.Path)
		number("rev", r.Rev)
		flag("local", r.Local)
	case *doozerpb.StatRequest:
		method = "HEAD"
		path = file(r.Path)
		number("rev", r.Rev)
		flag("local", r.Local)
	case *doozerpb.SetRequest:
		method = "PUT"
		path = file(r.Path)
		body = string(r.Value)
		text("message", r.Message)
		head = httpCondition(r.If)
		if head == nil {
			return "", "", nil, ""
		}
	case *doozerpb.DelRequest:
		method = "DELETE"
		path = file(r.Path)
		text("message", r.Message)
		head = httpCondition(r.If)
		if head == nil || head["If-None-Match"] != "" {
			return "", "", nil, ""
		}
	case *doozerpb.TxnRequest:
		method = "POST"
		body = txnForm(r)
		if body == "" {
			return "", "", nil, ""
		}
	case *doozerpb.RegisterRequest:
		method, path = "POST", "/v1/clients"
	case *doozerpb.ListRequest:
		text("dir", r.Dir)
		text("glob", r.Glob)
		text("after", r.After)
		number("rev", r.Rev)
		number("limit", int64(r.Limit))
		flag("local", r.Local)
		flag("values", r.Values)
	case *doozerpb.LogRequest:
		text("glob", r.Glob)
		number("from", r.From)
		number("to", r.To)
		number("limit", int64(r.Limit))
		flag("local", r.Local)
		flag("values", !r.NoValues)
	case *doozerpb.WatchRequest:
		text("glob", r.Glob)
		number("from", r.From)
		flag("snapshot", r.Snapshot)
	}
	return method, path + "?" + query.Encode(), head, body
}

// httpCondition returns the headers for a condition, or nil if HTTP has no
// equivalent.
func httpCondition(c *doozerpb.If) map[string]string {
	switch {
	case c.GetKind() == doozerpb.If_ANY && c.GetRev() == 0:
		return map[string]string{}
	case c.GetKind() == doozerpb.If_MISSING && c.GetRev() == 0:
		return map[string]string{"If-None-Match": "*"}
	case c.GetKind() == doozerpb.If_UNCHANGED && c.GetRev() > 0:
		return map[string]string{"If-Match": fmt.Sprintf("%q", fmt.Sprint(c.Rev))}
	}
	return nil
}

// txnForm returns a transaction as JSON, or "" if JSON has no equivalent for one of
// its conditions.
func txnForm(r *doozerpb.TxnRequest) string {
	t := map[string]any{"message": r.Message}
	var conds, ops []map[string]any
	for _, c := range r.Conditions {
		switch head := httpCondition(c.If); {
		case head["If-None-Match"] != "":
			conds = append(conds, map[string]any{"path": c.Path, "missing": true})
		case head["If-Match"] != "":
			conds = append(conds, map[string]any{"path": c.Path, "rev": c.If.Rev})
		default:
			return ""
		}
	}
	for _, o := range r.Ops {
		if o.Del {
			ops = append(ops, map[string]any{"del": o.Path})
		} else {
			ops = append(ops, map[string]any{"set": o.Path, "value": string(o.Value)})
		}
	}
	t["if"], t["do"] = conds, ops
	b, err := json.Marshal(t)
	if err != nil {
		panic(err)
	}
	return string(b)
}
