package ring

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"unicode/utf8"
)

// version is the version of the file format. Files with another version are
// rejected.
const version = 1

// Decode parses a ring file. It rejects unknown and duplicate members, so that all
// programs interpret a file in the same way. The error wraps ErrBadFile and
// describes the problem.
func Decode(data []byte) (*File, error) {
	f := new(File)
	if err := f.decode(data); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBadFile, err)
	}
	if err := f.Check(); err != nil {
		return nil, err
	}
	return f, nil
}

func (f *File) decode(data []byte) error {
	if len(data) > MaxFile {
		return fmt.Errorf("it has %d bytes, more than %d", len(data), MaxFile)
	}
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe")), bytes.HasPrefix(data, []byte("\xfe\xff")):
		return errors.New("it is UTF-16, not UTF-8")
	case bytes.HasPrefix(data, []byte("\ufeff")):
		return errors.New("it begins with a byte-order mark: save it as UTF-8 without one")
	case !utf8.Valid(data):
		return errors.New("it is not UTF-8")
	}
	v := 0
	var slots, next map[string]string
	err := members(data, func(name string, value json.RawMessage) (err error) {
		switch name {
		case "v":
			v, err = integer(value)
		case "algo":
			var s string
			s, err = word(value)
			f.Algo = Algo(s)
		case "parts":
			f.Parts, err = integer(value)
		case "copies":
			f.Copies, err = integer(value)
		case "spread":
			f.Spread, err = word(value)
		case "points":
			f.Points, err = integer(value)
		case "nodes":
			err = f.decodeNodes(value)
		case "slots":
			slots, err = texts(value)
		case "next":
			next, err = texts(value)
		default:
			err = errUnknown
		}
		return err
	})
	if err != nil {
		return err
	}
	if v != version {
		return fmt.Errorf("its version is %d; this program supports %d", v, version)
	}
	if f.Nodes == nil {
		return errors.New("nodes is missing")
	}
	return f.decodeSlots(slots, next)
}

func (f *File) decodeNodes(data []byte) error {
	f.Nodes = make(map[string]Spec)
	return members(data, func(node string, value json.RawMessage) error {
		if len(f.Nodes) == MaxNodes {
			return fmt.Errorf("there are more than %d nodes", MaxNodes)
		}
		var s Spec
		err := members(value, func(name string, value json.RawMessage) (err error) {
			switch name {
			case "addr":
				s.Addr, err = text(value)
			case "ref":
				s.Ref, err = text(value)
			case "weight":
				s.Weight, err = ParseWeight(string(value))
			case "zone":
				s.Zone, err = text(value)
			case "state":
				var state string
				state, err = word(value)
				s.State = State(state)
			default:
				err = errUnknown
			}
			return err
		})
		f.Nodes[node] = s
		return err
	})
}

// decodeSlots converts the ranges of each node to an owner for each slot.
func (f *File) decodeSlots(slots, next map[string]string) error {
	if f.Algo != Slots {
		if slots != nil || next != nil {
			return errors.New("slots and next are for algo slots only")
		}
		return nil
	}
	f.setDefaults()
	if f.Parts < 1 || f.Parts > MaxSlots {
		return fmt.Errorf("parts is %d, not 1 to %d", f.Parts, MaxSlots)
	}
	if err := spread(slots, f.Slots, "slots"); err != nil || next == nil {
		return err
	}
	f.Next = make([]string, f.Parts)
	return spread(next, f.Next, "next")
}

func spread(ranges map[string]string, owners []string, where string) error {
	for name, s := range ranges {
		err := ParseRanges(s, len(owners), func(i int) error {
			if owners[i] != "" {
				return fmt.Errorf("slot %d is listed twice", i)
			}
			owners[i] = name
			return nil
		})
		if err != nil {
			return fmt.Errorf("%s of %.140q: %w", where, name, err)
		}
	}
	return nil
}

var (
	errUnknown = errors.New("unknown member in this version of the format")
	errText    = errors.New("it is empty or not a string")
	errObject  = errors.New("it is not a JSON object")
)

// members calls each(name, value) for every member of a JSON object, and rejects
// duplicates. Names are compared byte for byte.
func members(data []byte, each func(name string, value json.RawMessage) error) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	if t, err := dec.Token(); err != nil || t != json.Delim('{') {
		return errObject
	}
	present := make(map[string]bool)
	for dec.More() {
		t, err := dec.Token()
		name, ok := t.(string)
		if err != nil || !ok {
			return errObject
		}
		if present[name] {
			return fmt.Errorf("duplicate member %.140q", name)
		}
		present[name] = true
		var value json.RawMessage
		if err := dec.Decode(&value); err != nil {
			return fmt.Errorf("%.140q: %w", name, err)
		}
		if err := each(name, value); err != nil {
			return fmt.Errorf("%.140q: %w", name, err)
		}
	}
	if _, err := dec.Token(); err != nil {
		return errObject
	}
	if _, err := dec.Token(); err != io.EOF {
		return errors.New("unexpected data after the object")
	}
	return nil
}

func text(value json.RawMessage) (s string, err error) {
	if value[0] != '"' || json.Unmarshal(value, &s) != nil {
		return "", errText
	}
	return s, nil
}

// word decodes a string that must not be empty. To choose the default, a file omits
// the member.
func word(value json.RawMessage) (string, error) {
	s, err := text(value)
	if err == nil && s == "" {
		err = errText
	}
	return s, err
}

func texts(value json.RawMessage) (map[string]string, error) {
	m := make(map[string]string)
	err := members(value, func(name string, value json.RawMessage) (err error) {
		m[name], err = text(value)
		return err
	})
	return m, err
}

func integer(value json.RawMessage) (int, error) {
	n, err := strconv.Atoi(string(value))
	if err != nil || !digits(string(value)) || n == 0 {
		return 0, errNumber
	}
	return n, nil
}
