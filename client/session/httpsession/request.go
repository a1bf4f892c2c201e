package httpsession

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// request has the fields of all requests. They come from the body of a POST or PUT,
// and from the query of a GET or DELETE.
type request struct {
	Session string   `json:"session"`
	Mark    string   `json:"mark"`
	After   []string `json:"after"`
	Place   int      `json:"place"` // parse replaces 0 by 1
	WaitMs  int      `json:"wait_ms"`

	// Fields of a new session.
	TTLms int64  `json:"ttl_ms"`
	Who   string `json:"who"`
	Host  string `json:"host"`

	// Fields of a new queue entry.
	Mode  string `json:"mode"`
	Limit int    `json:"limit"`
	Why   string `json:"why"`
	Value string `json:"value"`

	// Fields of a new instance.
	Addr string            `json:"addr"`
	Meta map[string]string `json:"meta"`
}

// parse fills r. It rejects unknown fields, because a misspelled one would
// otherwise be ignored.
func (r *request) parse(query url.Values, body []byte) error {
	r.Session, r.Mark = query.Get("session"), query.Get("mark")
	if after := query.Get("after"); after != "" {
		r.After = strings.Split(after, ",")
	}
	err := cmp.Or(parseNumber(query, "place", &r.Place), parseNumber(query, "wait_ms", &r.WaitMs), r.parseBody(body))
	if err != nil {
		return err
	}
	r.Place = cmp.Or(r.Place, 1)
	switch {
	case r.Place < 0:
		return badRequest("place is %d: use a number from 1", r.Place)
	case r.WaitMs < 0:
		return badRequest("wait_ms is %d: use a number from 0", r.WaitMs)
	case len(r.Mark) > maxMark || strings.Contains(r.Mark, ","):
		return badRequest("mark must have at most %d bytes and no comma: use random hex digits", maxMark)
	case max(len(r.Who), len(r.Host), len(r.Why), len(r.Value)) > maxText:
		return badRequest("who, host, why and value can have at most %d bytes each", maxText)
	}
	return nil
}

func parseNumber(query url.Values, name string, n *int) (err error) {
	if !query.Has(name) {
		return nil
	}
	if *n, err = strconv.Atoi(query.Get(name)); err != nil {
		return badRequest("%s=%s: use a whole number", name, query.Get(name))
	}
	return nil
}

func (r *request) parseBody(body []byte) error {
	if len(bytes.TrimSpace(body)) == 0 {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err := d.Decode(r)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return badRequest("%s has the wrong type (%s): /v1/openapi.json describes the request", cmp.Or(wrong.Field, "the body"), wrong.Value)
	}
	switch {
	case err != nil:
		return badRequest("the body is not a valid request: %s", strings.TrimPrefix(err.Error(), "json: "))
	case len(bytes.TrimSpace(body[d.InputOffset():])) > 0:
		return badRequest("the body has text after the JSON object")
	}
	return nil
}

// wait returns how long the request may wait for a lock.
func (r *request) wait() time.Duration {
	return time.Duration(min(int64(r.WaitMs), maxWait.Milliseconds())) * time.Millisecond
}

// checkSession returns an error unless r names a session. The id becomes part of
// paths and globs.
func (r *request) checkSession() error {
	if id, err := hex.DecodeString(r.Session); err != nil || len(id) != idSize {
		return badRequest("%.64q is not the id of a session: use the field session in the response to POST /v1/sessions", r.Session)
	}
	return nil
}
