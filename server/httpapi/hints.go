package httpapi

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// hint returns the fix for a common mistake that has caused p, or "". The errors of a
// Node don't have it, because they are the same for every protocol.
func hint(r *http.Request, p *problem) string {
	if p.Status == http.StatusForbidden || p.Status == http.StatusMisdirectedRequest {
		return ""
	}
	if path, ok := strings.CutPrefix(r.URL.Path, filesPath); ok && (path == "" || path[0] == '/') {
		return fileHint(r.Method, path, p)
	}
	name, rest, hasRest := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v1/"), "/")
	hasGlob := name == "list" || name == "log" || name == "watch"
	switch {
	case hasGlob && rest != "":
		return "give the path as a parameter: " + selectURL(name, "/"+rest)
	case hasRest && rest == "" && isRoute("/v1/"+name):
		return "remove the trailing slash"
	case hasGlob:
		return queryHint(name, r.URL.Query(), p)
	case name == "txn" && p.Status == http.StatusMethodNotAllowed:
		return "with curl, send the transaction with -d @FILE"
	}
	return ""
}

// fileHint returns the fix for a request for the file at path.
func fileHint(method, path string, p *problem) string {
	isDir, badPath := p.is(doozerpb.Code_ISDIR), p.is(doozerpb.Code_BAD_PATH)
	switch {
	case p.Status == http.StatusMethodNotAllowed && (method == http.MethodPost || method == http.MethodPatch):
		return "to write the file, use PUT: curl -X PUT -d VALUE, or curl -T FILE"
	case !isDir && !badPath && path != "":
		return ""
	case method == http.MethodDelete && (isDir || strings.ContainsAny(path, "*?")):
		return "delete each file, or several with /v1/txn; a directory disappears with its last file"
	case method != http.MethodGet && (isDir || path == "" || strings.HasSuffix(path, "/")):
		return "the URL must end with the name of a file"
	case method != http.MethodGet:
		return ""
	case strings.HasSuffix(path, "/") && path != "/":
		return "remove the trailing slash, or list the directory with " + selectURL("list", path)
	case isDir || path == "" || strings.ContainsAny(path, "*?"):
		return "list the files with " + selectURL("list", path)
	}
	return ""
}

// queryHint returns the fix for a request to the named route, which selects files by
// the parameter dir or glob.
func queryHint(name string, query url.Values, p *problem) string {
	dir, glob := query.Get("dir"), query.Get("glob")
	malformed := p.is(doozerpb.Code_BAD_PATH) || p.is(doozerpb.Code_BAD_GLOB)
	switch {
	case p.Status == http.StatusBadRequest && dir == "" && glob == "" && name == "list":
		return "for example, /v1/list?dir=/ or /v1/list?glob=/**"
	case p.is(doozerpb.Code_BAD_GLOB) && glob == "":
		return "give a glob, such as /v1/" + name + "?glob=/** for all files"
	case p.is(doozerpb.Code_NOTDIR) && p.Path == dir:
		return "read the file with " + filesPath + escape(dir)
	case malformed && strings.HasSuffix(dir, "/"):
		return "remove the trailing slash: " + selectURL(name, dir)
	case malformed && strings.HasSuffix(glob, "/"), p.is(doozerpb.Code_ISDIR):
		return "for all files below a directory, use /v1/" + name + "?glob=" + escape(absolute(glob)) + "/**"
	case malformed && dir == "" && !strings.HasPrefix(glob, "/"):
		return "use /v1/" + name + "?glob=" + escape(absolute(glob))
	case malformed && dir != "" && (dir[0] != '/' || strings.ContainsAny(dir, "*?")):
		return "use " + selectURL(name, dir)
	}
	return ""
}

// selectURL returns a URL of the named route that selects a path or glob.
func selectURL(name, path string) string {
	param := "glob"
	if name == "list" && !strings.ContainsAny(path, "*?") {
		param = "dir"
	}
	return "/v1/" + name + "?" + param + "=" + escape(cmp.Or(absolute(path), "/"))
}

// absolute returns path with one leading slash and no trailing slash. The root is "".
func absolute(path string) string {
	return strings.TrimSuffix("/"+strings.Trim(path, "/"), "/")
}

// escape encodes a path or glob for a URL, and keeps it readable.
func escape(path string) string {
	return strings.NewReplacer("%2F", "/", "%2A", "*", "+", "%20").Replace(url.QueryEscape(path))
}

// isRoute reports whether path has a route for any method.
func isRoute(path string) bool {
	_, err := findRoute(http.MethodGet, path)
	return err == nil || problemOf(err).Status == http.StatusMethodNotAllowed
}
