package httpapi

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	doozerpb "github.com/doozer-store/doozer/proto"
)

func etag(rev int64) string { return `"` + strconv.FormatInt(rev, 10) + `"` }

// tags is the list of ETags in an If-Match or If-None-Match header.
type tags struct {
	star bool
	revs []int64 // 0 for a tag that is not a rev
}

// tagPattern matches an element of a list of ETags. A tag may contain commas.
var tagPattern = regexp.MustCompile(`(?:W/)?"[^"]*"|[^,\s]+`)

// parseTags returns the tags in the named header, or nil if the header is absent. It
// treats a weak ETag like a strong one, because proxies that compress a response mark
// its ETag as weak. It accepts a rev without quotes, because shells remove them.
//
// An empty tag or list is an error, since it usually comes from an unset variable.
// The tags are valid even then.
func parseTags(h http.Header, name string) (*tags, error) {
	text, has := header(h, name)
	if !has {
		return nil, nil
	}
	if text == "*" {
		return &tags{star: true}, nil
	}
	t, malformed := &tags{}, false
	for _, tag := range tagPattern.FindAllString(text, -1) {
		tag = strings.TrimPrefix(tag, "W/")
		quoted := len(tag) > 2 && tag[0] == '"' && tag[len(tag)-1] == '"'
		if quoted {
			tag = tag[1 : len(tag)-1]
		}
		rev, err := strconv.ParseInt(tag, 10, 64)
		if err != nil || rev < 1 {
			rev, malformed = 0, malformed || !quoted
		}
		t.revs = append(t.revs, rev)
	}
	if malformed || len(t.revs) == 0 {
		return t, badRequest(`%s: %s: use * or revs in quotes, as in an ETag, such as "812"`, name, text)
	}
	return t, nil
}

// all reports whether t is *, which matches every file. t may be nil.
func (t *tags) all() bool { return t != nil && t.star }

// contains reports whether t matches f. No tag matches a file that is nil or a
// directory.
func (t *tags) contains(f *doozerpb.File) bool {
	return f.GetRev() > 0 && (t.star || slices.Contains(t.revs, f.Rev))
}
