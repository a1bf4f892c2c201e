package ctl

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/doozer-store/doozer/internal/size"
	"github.com/doozer-store/doozer/internal/usertext"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// NormalizeSetting converts an access rule or a file of limits to the form that nodes
// of all versions parse. It changes no other op, and no text that has this form.
//
// A node calls it before it proposes op. The parsers themselves can't accept more,
// because nodes of different versions would then enforce different settings.
func NormalizeSetting(op *store.Op) error {
	if op.Del || !access.IsRule(op.Path) && op.Path != store.LimitsFile && op.Path != store.MaxClientsFile {
		return nil
	}
	text, err := usertext.DecodeLines(op.Value)
	if err != nil {
		return err
	}
	if op.Path == store.LimitsFile {
		text = []byte(normalizeSizes(string(text)))
	}
	op.Value = text
	return nil
}

// storedSize matches the sizes that package store parses.
var storedSize = regexp.MustCompile(`^\d+(KiB|MiB|GiB|TiB|kB|KB|MB|GB|TB)?$`)

// normalizeSizes rewrites the sizes in the text of store.LimitsFile. It leaves invalid
// lines for the store to reject.
func normalizeSizes(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 1 && words[0][0] != '#' {
			written := strings.Join(words[1:], " ")
			if n, err := size.Parse(written); err == nil && !storedSize.MatchString(written) {
				line = words[0] + " " + exactSize(n) + "\n"
			}
		}
		out.WriteString(line)
	}
	return out.String()
}

// exactSize returns n in the largest unit that divides it.
func exactSize(n int64) string {
	for _, u := range []struct {
		name  string
		bytes int64
	}{{"TiB", 1 << 40}, {"TB", 1e12}, {"GiB", 1 << 30}, {"GB", 1e9}, {"MiB", 1 << 20}, {"MB", 1e6}, {"KiB", 1 << 10}, {"kB", 1e3}} {
		if n%u.bytes == 0 {
			return strconv.FormatInt(n/u.bytes, 10) + u.name
		}
	}
	return strconv.FormatInt(n, 10)
}
