package clients

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
)

// The tests in test/clients run the files that a node serves.

func TestHandler(t *testing.T) {
	h := Handler(http.NotFoundHandler())
	serve := func(method, path, etag string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, path, nil)
		w := httptest.NewRecorder()
		r.Header.Set("If-None-Match", etag)
		h.ServeHTTP(w, r)
		return w
	}
	for path, want := range map[string]string{
		"/doozer.py":  "\nclass Client:\n",
		"/doozer.js":  "\nexport class Client ",
		"/doozer.mjs": "\nexport class Client ",
	} {
		w := serve("GET", path, "")
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) {
			t.Errorf("GET %s: status %d, body %.200q; want %q in it", path, w.Code, w.Body, want)
		}
		if w := serve("GET", path, w.Header().Get("ETag")); w.Code != http.StatusNotModified {
			t.Errorf("GET %s with its ETag: status %d", path, w.Code)
		}
		if w := serve("PUT", path, ""); w.Code != http.StatusMethodNotAllowed {
			t.Errorf("PUT %s: status %d", path, w.Code)
		}
	}
	if w := serve("GET", "/doozer.rb", ""); w.Code != http.StatusNotFound {
		t.Errorf("another path: status %d", w.Code)
	}
}

func TestBundle(t *testing.T) {
	dir := fstest.MapFS{
		"__init__.py": {Data: []byte("\"\"\"Package.\"\"\"\n\nfrom . import sub\nfrom ._b import (\n    B,\n)\n\n__all__ = [\"B\"]\n")},
		"sub.py":      {Data: []byte("\"\"\"Sub.\"\"\"\n\nfrom ._b import B as Other\n")},
		"_b.py":       {Data: []byte("\"\"\"Second.\"\"\"\n\nimport os\n\nfrom ._a import A\n\nB = A\n")},
		"_a.py":       {Data: []byte("\"\"\"First.\"\"\"\n\nimport os\nfrom typing import Union\n\nA = 1\n")},
	}
	data, err := bundle(dir)
	if err != nil {
		t.Fatal(err)
	}
	rest := string(data)
	for _, want := range []string{
		`"""Package."""`, "annotations\n\nimport os\nimport sys\n", "from typing import Any, Union\n",
		"# First.\n", "A = 1\n", "# Second.\n", "B = A\n", "sub = _submodule(", "Other=B,", `__all__ = ["B"]`,
	} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("%q is missing or too early:\n%s", want, data)
		}
	}

	dir["_a.py"] = &fstest.MapFile{Data: []byte("A = 1\n\n\nclass B:\n    pass\n")}
	if _, err := bundle(dir); err == nil || !strings.Contains(err.Error(), "both define B") {
		t.Errorf("two definitions of one name: %v", err)
	}
}
