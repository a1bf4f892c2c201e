// Package txnjson parses transactions in JSON. "doozer txn --json" and POST /v1/txn
// accept this format.
package txnjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/doozer-store/doozer/internal/format/jsonsize"
	"github.com/doozer-store/doozer/internal/format/usertext"
)

// Txn is a transaction: if all conditions in If hold, all operations in Do are
// applied.
type Txn struct {
	If      []Cond
	Do      []Op
	Message string
}

// Cond is a condition on the file at Path. Either the file is missing, or it exists
// and has not changed since Rev. If Rev is math.MaxInt64, the file only has to
// exist.
type Cond struct {
	Path    string
	Missing bool
	Rev     int64
	// Dir means that Path is a directory, below which no file has changed, appeared or
	// disappeared since Rev.
	Dir bool
}

// Op writes Value to the file at Path, or deletes the file.
type Op struct {
	Path  string
	Value []byte
	Del   bool
}

// txn is the JSON form of Txn.
type txn struct {
	If      []cond `json:"if"`
	Do      []op   `json:"do"`
	Message string `json:"message"`
}

// cond has exactly one of Missing (true), Exists (true), Rev and DirRev.
type cond struct {
	Path    string `json:"path"`
	Missing bool   `json:"missing"`
	Exists  bool   `json:"exists"`
	Rev     *int64 `json:"rev"`
	DirRev  *int64 `json:"dir_rev"`
}

// op has exactly one of Set and Del. Set needs either Value or Base64, and Del
// allows neither. A value that is null or missing is an error, never an empty file:
// programs write null for a value that they did not find.
type op struct {
	Set    *string `json:"set"`
	Del    *string `json:"del"`
	Value  *string `json:"value"`
	Base64 *string `json:"value_base64"`
}

// MaxParts is the number of conditions and operations above which Parse rejects its input
// without decoding it. It is twice store.MaxTxnParts.
const MaxParts = 2 * 65_535

// Parse parses a single transaction. It rejects unknown members, since a misspelled
// condition would otherwise be ignored. It calls note with a warning for a probable
// mistake.
func Parse(input []byte, note func(string)) (*Txn, error) {
	var in txn
	if !utf8.Valid(input) {
		return nil, errors.New("the input is not UTF-8: save it as that; binary values go into value_base64")
	}
	if jsonsize.Elements(input) > MaxParts {
		return nil, fmt.Errorf("a transaction can have at most %d conditions and as many operations", MaxParts/2)
	}
	dec := json.NewDecoder(bytes.NewReader(input))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&in); err != nil {
		if errors.Is(err, io.EOF) {
			return nil, errors.New("the input is empty")
		}
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			at := input[:min(syntax.Offset, int64(len(input)))]
			return nil, fmt.Errorf("the input is not JSON: line %d: %w", 1+bytes.Count(at, []byte("\n")), err)
		}
		return nil, typeError(err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("there is more than one object")
	}
	if err := checkMembers(json.NewDecoder(bytes.NewReader(input)), "", note); err != nil {
		return nil, err
	}
	t := &Txn{Message: in.Message}
	for i, c := range in.If {
		cond, err := c.condition()
		if err != nil {
			return nil, fmt.Errorf("if[%d]: %w", i, err)
		}
		t.If = append(t.If, cond)
	}
	var doubtful strings.Builder // the values that have replacement characters
	for i, o := range in.Do {
		op, err := o.operation()
		if err != nil {
			return nil, fmt.Errorf("do[%d]: %w", i, err)
		}
		t.Do = append(t.Do, op)
		if o.Value != nil && strings.ContainsRune(*o.Value, utf8.RuneError) {
			doubtful.WriteString(*o.Value)
		}
	}
	if usertext.Replaced(input, doubtful.String()) {
		return nil, errors.New(`a value has an incomplete \u escape: half of a surrogate pair`)
	}
	return t, nil
}

const example = `{"if": [{"path": "/a", "rev": 7}], "do": [{"set": "/a", "value": "1"}, {"del": "/b"}]}`

// typeError describes a wrong type or an unknown member in JSON terms.
func typeError(err error) error {
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		if strings.HasPrefix(err.Error(), "json: unknown field") { // the error has no type of its own
			return fmt.Errorf("%w: a transaction has conditions in if, and set and del in do: %s", err, example)
		}
		return err
	}
	name := wrong.Field
	want := "a string"
	switch kind := wrong.Type.Kind(); {
	case name == "":
		name, want = "the input", "an object"
	case kind == reflect.Struct:
		want = "an object"
	case kind == reflect.Slice:
		want = "an array"
	case kind == reflect.Bool:
		want = "true"
	case kind == reflect.Int64:
		want = "a whole number"
	}
	article := "a "
	if strings.HasPrefix(wrong.Value, "a") || strings.HasPrefix(wrong.Value, "o") {
		article = "an "
	}
	return fmt.Errorf("%s has to be %s, not %s", name, want, article+wrong.Value)
}

// checkMembers rejects duplicate members of an object, because Decode would use
// only the last one. It calls note with a warning if a list is null, because some
// programs write null for an empty list, and others for a missing list. dec is
// positioned before the value called name, which is well formed.
func checkMembers(dec *json.Decoder, name string, note func(string)) error {
	start, err := dec.Token()
	if err != nil {
		return err
	}
	if start == nil && (name == "if" || name == "do") {
		note(fmt.Sprintf("%q is null, which is taken for an empty list", name))
	}
	if _, ok := start.(json.Delim); !ok {
		return nil
	}
	seen := map[string]bool{}
	for dec.More() {
		if start == json.Delim('{') {
			key, err := dec.Token()
			if err != nil {
				return err
			}
			name = strings.ToLower(fmt.Sprint(key)) // Decode ignores case too
			if seen[name] {
				return fmt.Errorf("%q appears twice in the same object", name)
			}
			seen[name] = true
		}
		if err := checkMembers(dec, name, note); err != nil {
			return err
		}
	}
	_, err = dec.Token()
	return err
}

func (c cond) condition() (Cond, error) {
	onFile := c.Missing || c.Exists || c.Rev != nil
	switch {
	case c.DirRev != nil && (onFile || *c.DirRev < 1):
		return Cond{}, errors.New(`a condition on a directory takes only "path" and "dir_rev": R, from 1`)
	case c.DirRev != nil:
		return Cond{Path: c.Path, Rev: *c.DirRev, Dir: true}, nil
	case c.Missing && !c.Exists && c.Rev == nil:
		return Cond{Path: c.Path, Missing: true}, nil
	case c.Exists && !c.Missing && c.Rev == nil:
		return Cond{Path: c.Path, Rev: math.MaxInt64}, nil
	case !c.Missing && !c.Exists && c.Rev != nil && *c.Rev >= 1:
		return Cond{Path: c.Path, Rev: *c.Rev}, nil
	}
	return Cond{}, errors.New(`it takes one of "missing": true, "exists": true and "rev": R, from 1`)
}

func (o op) operation() (Op, error) {
	switch {
	case (o.Set == nil) == (o.Del == nil):
		return Op{}, errors.New(`it takes either "set": PATH or "del": PATH`)
	case o.Del != nil && (o.Value != nil || o.Base64 != nil):
		return Op{}, errors.New("del takes no value")
	case o.Value != nil && o.Base64 != nil:
		return Op{}, errors.New("it takes either value or value_base64")
	case o.Del != nil:
		return Op{Path: *o.Del, Del: true}, nil
	case o.Base64 != nil:
		value, err := base64.StdEncoding.DecodeString(*o.Base64)
		if err != nil {
			return Op{}, fmt.Errorf("value_base64 of %s: %w", *o.Set, err)
		}
		return Op{Path: *o.Set, Value: value}, nil
	case o.Value != nil:
		return Op{Path: *o.Set, Value: []byte(*o.Value)}, nil
	}
	return Op{}, fmt.Errorf(`%s has no value; an empty file is "value": ""`, *o.Set)
}
