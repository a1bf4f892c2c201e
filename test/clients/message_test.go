package clients_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// runNamespace separates the paths and names of a run from those of other runs.
type runNamespace string

// path returns the real path for a path or glob of a scenario. It leaves a relative
// path as invalid as it is.
func (p runNamespace) path(path string) string {
	if !strings.HasPrefix(path, "/") {
		return path
	}
	return "/" + string(p) + path
}

// name returns the real name for the name of a lock or service.
func (p runNamespace) name(name string) string { return string(p) + "-" + name }

// request converts the arguments of a step to a request for a driver.
func (p runNamespace) request(args fields) map[string]any {
	req := map[string]any{}
	for name, text := range args {
		switch name {
		case "path", "glob":
			req[name] = p.path(text)
		case "name":
			req[name] = p.name(text)
		case "value":
			req[name] = encode(text)
		case "addr", "token":
			req[name] = text
		case "delete":
			var paths []string
			for path := range strings.SplitSeq(text, ",") {
				paths = append(paths, p.path(path))
			}
			req[name] = paths
		case "meta":
			key, value, _ := strings.Cut(text, "=")
			req[name] = map[string]string{key: value}
		case "set":
			req[name] = p.byPath(text, encode)
		case "unchanged":
			req[name] = p.byPath(text, scalar)
		default:
			if d, err := time.ParseDuration(text); err == nil && text != "0" {
				req[name+"_ms"] = d.Milliseconds()
			} else {
				req[name] = scalar(text)
			}
		}
	}
	return req
}

// byPath converts "PATH=VALUE,PATH=VALUE" to a map.
func (p runNamespace) byPath(text string, convert func(string) any) map[string]any {
	m := map[string]any{}
	for pair := range strings.SplitSeq(text, ",") {
		path, value, _ := strings.Cut(pair, "=")
		m[p.path(path)] = convert(value)
	}
	return m
}

func encode(value string) any { return base64.StdEncoding.EncodeToString([]byte(value)) }

// scalar returns text as a number or a bool if it is one.
func scalar(text string) any {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	if text == "true" || text == "false" {
		return text == "true"
	}
	return text
}

// result converts the response of a driver to the form in which scenarios write it.
func (p runNamespace) result(line []byte) (fields, error) {
	var typed struct {
		Value []byte
		Files map[string][]byte
	}
	var all map[string]any
	dec := json.NewDecoder(strings.NewReader(string(line)))
	dec.UseNumber()
	if err := dec.Decode(&all); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(line, &typed); err != nil {
		return nil, err
	}
	short := func(v any) string { return strings.TrimPrefix(fmt.Sprint(v), "/"+string(p)) }
	f := fields{}
	for name, v := range all {
		var parts []string
		list, isList := v.([]any)
		switch {
		case v == nil:
			continue
		case name == "value":
			parts = append(parts, string(typed.Value))
		case name == "files":
			for path, value := range typed.Files {
				parts = append(parts, short(path)+"="+string(value))
			}
		case isList:
			for _, element := range list {
				parts = append(parts, short(element))
			}
		default:
			parts = append(parts, short(v))
		}
		slices.Sort(parts)
		f[name] = strings.Join(parts, ",")
	}
	return f, nil
}
