package ring

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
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
	f.holdsData = f.Algo == Slots && len(f.Nodes) > 0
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
	err := eachMember(data, func(name string, value json.RawMessage) (err error) {
		switch name {
		case "v":
			v, err = integer(value)
		case "algo":
			var s string
			s, err = nonEmptyText(value)
			f.Algo = Algo(s)
		case "parts":
			f.Parts, err = integer(value)
		case "copies":
			f.Copies, err = integer(value)
		case "spread":
			f.Spread, err = nonEmptyText(value)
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
	return eachMember(data, func(node string, value json.RawMessage) error {
		if len(f.Nodes) == MaxNodes {
			return fmt.Errorf("there are more than %d members", MaxNodes)
		}
		var s Spec
		err := eachMember(value, func(name string, value json.RawMessage) (err error) {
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
				state, err = nonEmptyText(value)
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
	if err := assignRanges(slots, f.Slots, "slots"); err != nil || next == nil {
		return err
	}
	f.Next = make([]string, f.Parts)
	return assignRanges(next, f.Next, "next")
}

func assignRanges(ranges map[string]string, owners []string, where string) error {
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

// eachMember calls each(name, value) for every member of a JSON object, and rejects
// duplicates. Names are compared byte for byte.
func eachMember(data []byte, each func(name string, value json.RawMessage) error) error {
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

// nonEmptyText decodes a string that must not be empty. To choose the default, a file omits
// the member.
func nonEmptyText(value json.RawMessage) (string, error) {
	s, err := text(value)
	if err == nil && s == "" {
		err = errText
	}
	return s, err
}

func texts(value json.RawMessage) (map[string]string, error) {
	m := make(map[string]string)
	err := eachMember(value, func(name string, value json.RawMessage) (err error) {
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

// Encode returns f as a ring file with one node per line, which makes diffs easy to
// read. The same membership always results in the same bytes. Encode fills in
// defaults. If f is invalid, the error wraps ErrBadFile.
func (f *File) Encode() ([]byte, error) {
	if err := f.Check(); err != nil {
		return nil, err
	}
	var b bytes.Buffer
	fmt.Fprintf(&b, "{\"v\":%d, \"algo\":%q", version, string(f.Algo))
	if f.Parts != 0 {
		fmt.Fprintf(&b, ", \"parts\":%d", f.Parts)
	}
	if f.Points != 0 {
		fmt.Fprintf(&b, ", \"points\":%d", f.Points)
	}
	fmt.Fprintf(&b, ", \"copies\":%d", f.Copies)
	if f.Spread != "" {
		fmt.Fprintf(&b, ", \"spread\":%q", f.Spread)
	}
	writeObject(&b, "nodes", f.names(), func(name string) string { return f.Nodes[name].json() })
	if f.Algo == Slots {
		writeRanges(&b, "slots", f.Slots)
		if slices.ContainsFunc(f.Next, func(s string) bool { return s != "" }) {
			writeRanges(&b, "next", f.Next)
		}
	}
	b.WriteString("}\n")
	if b.Len() > MaxFile {
		return nil, fmt.Errorf("%w: it would have %d bytes, more than %d", ErrBadFile, b.Len(), MaxFile)
	}
	return b.Bytes(), nil
}

func writeRanges(b *bytes.Buffer, member string, owners []string) {
	ranges := formatRanges(owners)
	writeObject(b, member, slices.Sorted(maps.Keys(ranges)), func(name string) string { return quote(ranges[name]) })
}

// writeObject writes a JSON object with one member per line.
func writeObject(b *bytes.Buffer, member string, names []string, value func(name string) string) {
	fmt.Fprintf(b, ",\n \"%s\":{", member)
	for i, name := range names {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString("\n  " + quote(name) + ":" + value(name))
	}
	b.WriteByte('}')
}

// json encodes s. It omits members that have their default value.
func (s Spec) json() string {
	var b bytes.Buffer
	member := func(name, value string) {
		if b.Len() > 0 {
			b.WriteString(", ")
		}
		b.WriteString(strconv.Quote(name) + ":" + value)
	}
	switch {
	case s.Ref != "":
		member("ref", quote(s.Ref))
	default:
		member("addr", quote(s.Addr))
	}
	if s.Weight.value() != One {
		member("weight", s.Weight.String())
	}
	if s.Zone != "" {
		member("zone", quote(s.Zone))
	}
	if s.State != "" && s.State != Up {
		member("state", quote(string(s.State)))
	}
	return "{" + b.String() + "}"
}

// quote returns s as a JSON string. It escapes only the characters that require it.
func quote(s string) string {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(s); err != nil {
		panic(fmt.Sprintf("ring: encode %q as JSON: %v", s, err))
	}
	return string(bytes.TrimSuffix(b.Bytes(), []byte("\n")))
}

// Weight is a node's share of the keys relative to other nodes, in thousandths.
// Zero means One.
type Weight uint32

// One is the default weight.
const One Weight = 1000

var errWeight = errors.New("a weight is a number from 0.001 to 1000 with at most three decimals")

// ParseWeight parses a weight: digits, optionally followed by a decimal point and
// one to three digits.
func ParseWeight(s string) (Weight, error) {
	whole, decimals, point := strings.Cut(s, ".")
	if point && (decimals == "" || len(decimals) > 3) || len(whole) > 4 || !digits(whole) || !digits(decimals) {
		return 0, errWeight
	}
	n, err := strconv.ParseUint(whole+decimals+"000"[len(decimals):], 10, 32)
	if err != nil || whole == "" || n == 0 || Weight(n) > MaxWeight {
		return 0, errWeight
	}
	return Weight(n), nil
}

func digits(s string) bool {
	return strings.IndexFunc(s, func(r rune) bool { return r < '0' || r > '9' }) < 0
}

// String returns the shortest text that ParseWeight parses as w.
func (w Weight) String() string {
	s := strconv.FormatUint(uint64(w.value()/1000), 10)
	if rest := w.value() % 1000; rest != 0 {
		s += "." + strings.TrimRight(strconv.FormatUint(uint64(rest+1000), 10)[1:], "0")
	}
	return s
}

// value returns w, or One if w is 0.
func (w Weight) value() Weight { return cmp.Or(w, One) }

// ParseRanges parses a list of numbers below n, such as "3" or "0-40,77". It calls
// each(i) for every number i in the order of the text, and stops at the first
// error.
func ParseRanges(s string, n int, each func(i int) error) error {
	if s == "" {
		return nil
	}
	for part := range strings.SplitSeq(s, ",") {
		from, to, isRange := strings.Cut(part, "-")
		lo, err := slotNumber(from, n)
		hi := lo
		if err == nil && isRange {
			hi, err = slotNumber(to, n)
		}
		if err != nil || hi < lo {
			return fmt.Errorf("%.32q is not a slot or a range of slots below %d", part, n)
		}
		for i := lo; i <= hi; i++ {
			if err := each(i); err != nil {
				return err
			}
		}
	}
	return nil
}

func slotNumber(s string, n int) (int, error) {
	i, err := strconv.Atoi(s)
	if err != nil || !digits(s) || i >= n {
		return 0, errNumber
	}
	return i, nil
}

// FormatRanges returns the numbers below n for which has returns true, in the
// format of ParseRanges.
func FormatRanges(n int, has func(i int) bool) string {
	owners := make([]string, n)
	for i := range owners {
		if has(i) {
			owners[i] = "x"
		}
	}
	return formatRanges(owners)["x"]
}

// formatRanges returns, for each name in owners, the indexes at which it occurs.
func formatRanges(owners []string) map[string]string {
	texts := make(map[string]*strings.Builder)
	for i := 0; i < len(owners); {
		end := i + 1
		for end < len(owners) && owners[end] == owners[i] {
			end++
		}
		if name := owners[i]; name != "" {
			b := texts[name]
			if b == nil {
				b = new(strings.Builder)
				texts[name] = b
			} else {
				b.WriteByte(',')
			}
			b.WriteString(strconv.Itoa(i))
			if end-1 > i {
				b.WriteString("-" + strconv.Itoa(end-1))
			}
		}
		i = end
	}
	out := make(map[string]string, len(texts))
	for name, b := range texts {
		out[name] = b.String()
	}
	return out
}
