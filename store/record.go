package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// The state is a set of records. At the same log index, every replica has the same
// records, byte for byte. In key order:
//
//	"c" client id, 8 bytes      one client
//	"m"                         the meta record: everything else
//	"n" name                    one section of the history, at level 3
//	"v" path 0x00 rev, 8 bytes  one version
//	"w" group, 8 bytes          the versions of several revs of the history
//
// Numbers in keys are big endian, so that records of one kind are in order. Paths
// have no bytes below 0x20, so versions are ordered by path and rev.
//
// Records of the first three kinds end with an 8-byte hash of key and value. The meta
// record contains the sum of the hashes of all versions. Together, these hashes
// detect any changed byte.
//
// A version has its own record if it is standalone or the base of its file. The
// others share records in groups. See group.go.
//
// Checkpoints and backups contain these records. A change needs a new format
// number, and older formats must remain readable.
const (
	clientKey  = 'c'
	metaKey    = 'm'
	sectionKey = 'n'
	versionKey = 'v'
	groupKey   = 'w'

	recordFormat = 3
	rulesFormat  = 4 // of the meta record, if access rules ever changed
	sizeFormat   = 5 // of the meta record, if Config.Size or Config.Reserve is set
	level3Format = 6 // of the meta record, at level 3
)

func metaRecordKey() []byte { return []byte{metaKey} }

// meta is the meta record: the format, then each field as a uvarint. Hashes have 8
// bytes, and the volatile globs have a length and bytes. Format 4 adds the rev of
// the access rules, which is never 0. Format 5 adds this rev, which may be 0, and
// then Size, Reserve and the first complete rev. Format 6 adds the fields of level 3 to
// those.
type meta struct {
	rev, oldest, time int64
	rulesRev          int64
	complete          int64
	config            Config
	lastClient        uint64
	useCount          uint64
	hash              uint64 // of the root
	hashSum           uint64 // sum of the hashes of all versions
	files, versions   int64
	clients, results  int64

	// The fields of level 3. See type sections; oldest is the rev of its floor.
	level3         bool
	floorTime      int64
	newest         horizon
	lowest         int64 // the rev of the lowest horizon
	aged, sections int64
	historyBytes   int64
}

// firstComplete returns the first rev from which on the history is complete.
func (m *meta) firstComplete() int64 { return max(m.complete, m.oldest, m.newest.rev) }

func (s *Store) meta() meta {
	m := meta{
		rev: s.rev, oldest: s.oldest, time: s.time, rulesRev: s.rulesRev, complete: s.history.old.complete, config: s.config,
		lastClient: s.clients.lastID, useCount: s.clients.useCount,
		hash: s.Hash(), hashSum: s.hashSum, files: s.files, versions: s.versions,
		clients: int64(len(s.clients.byID)), results: int64(s.clients.results),
	}
	if t := s.sections; t != nil {
		m.level3 = true
		m.floorTime = t.floor.time
		m.newest = t.newest
		m.lowest, _ = s.basesOf(nil)
		m.aged = t.aged
		m.sections = int64(len(t.byName))
		m.historyBytes = s.history.bytes
	}
	return m
}

// level3Fields returns the fields that format 6 adds, in their order.
func (m *meta) level3Fields() []*int64 {
	return []*int64{&m.floorTime, &m.newest.rev, &m.newest.time, &m.lowest, &m.aged, &m.sections, &m.historyBytes}
}

// record returns the encoded record.
func (m *meta) record() []byte {
	dst := append(make([]byte, 0, 128), recordFormat)
	switch {
	case m.level3:
		dst[0] = level3Format
	case m.config.Size != 0 || m.config.Reserve != 0:
		dst[0] = sizeFormat
	case m.rulesRev > 0:
		dst[0] = rulesFormat
	}
	for _, v := range []int64{m.rev, m.oldest, m.time, m.files, m.versions, m.clients, m.results} {
		dst = binary.AppendUvarint(dst, uint64(v))
	}
	dst = binary.AppendUvarint(dst, m.lastClient)
	dst = binary.AppendUvarint(dst, m.useCount)
	dst = binary.BigEndian.AppendUint64(dst, m.hash)
	dst = binary.BigEndian.AppendUint64(dst, m.hashSum)
	dst = appendString(m.config.append(dst), m.config.Volatile)
	if dst[0] != recordFormat {
		dst = binary.AppendUvarint(dst, uint64(m.rulesRev))
	}
	if dst[0] >= sizeFormat {
		dst = binary.AppendUvarint(m.config.appendSizes(dst), uint64(m.complete))
	}
	if m.level3 {
		for _, v := range m.level3Fields() {
			dst = binary.AppendUvarint(dst, uint64(*v))
		}
	}
	return seal(metaRecordKey(), dst)
}

// decode sets m to the record b. It returns the reason why b is invalid, or "" if
// it is valid.
func (m *meta) decode(b []byte) string {
	if len(b) > 0 && (b[0] < recordFormat || b[0] > level3Format) {
		return fmt.Sprintf("it has format %d, but this program supports only formats up to %d", b[0], level3Format)
	}
	b, ok := unseal(metaRecordKey(), b)
	d := decoder{b: b}
	format := d.byte()
	if !ok {
		return "its hash is wrong"
	}
	for _, v := range []*int64{&m.rev, &m.oldest, &m.time, &m.files, &m.versions, &m.clients, &m.results} {
		*v = d.int63()
	}
	m.lastClient = d.uvarint()
	m.useCount = d.uvarint()
	m.hash = d.uint64()
	m.hashSum = d.uint64()
	m.config = *d.config()
	m.config.Volatile = strings.Clone(d.string())
	if format != recordFormat {
		m.rulesRev = d.int63()
		if m.rulesRev == 0 && format == rulesFormat || m.rulesRev > m.rev {
			return "the rev of its access rules is out of range"
		}
	}
	if format >= sizeFormat {
		d.sizes(&m.config)
		m.complete = d.int63()
		if format == sizeFormat && m.config.Size == 0 && m.config.Reserve == 0 {
			d.fail()
		}
	}
	if format == level3Format {
		m.level3 = true
		for _, v := range m.level3Fields() {
			*v = d.int63()
		}
	}
	switch {
	case d.bad || len(d.b) > 0:
		return "it does not decode"
	case m.config.check() != nil || defaultConfig().merge(&m.config) != m.config:
		return "a setting is out of range"
	case m.rev == 0 && m.oldest != 0 || m.rev > 0 && m.oldest >= m.rev || m.complete > 0 && m.complete >= m.rev:
		return "its history is out of range"
	case m.level3 && !slices.IsSorted([]int64{m.lowest, m.oldest, m.newest.rev, m.aged, max(m.rev-1, 0)}):
		return "its sections are out of range"
	case m.lastClient < m.config.Epoch*epochClients:
		return "its client ids belong to an earlier epoch"
	case m.clients > int64(m.config.MaxClients) || m.results > MaxResults:
		return "it has too many clients or results"
	}
	return ""
}

// Summary contains the main fields of a state's meta record.
type Summary struct {
	Rev, Oldest int64 // Oldest is the first rev from which on the history is complete
	Time        int64 // log time, nanoseconds since 1970
	Files       int64
	Config      Config
}

// Summarize returns the summary in the meta record. Each state has one such record.
// For any other record, and for a damaged one, Summarize returns false.
func Summarize(key, value []byte) (Summary, bool) {
	var m meta
	if len(key) != 1 || key[0] != metaKey || m.decode(value) != "" {
		return Summary{}, false
	}
	return Summary{Rev: m.rev, Oldest: m.firstComplete(), Time: m.time, Files: m.files, Config: m.config}, true
}

// seal appends a hash of key and value to value.
func seal(key, value []byte) []byte {
	return binary.BigEndian.AppendUint64(value, recordHash(key, value))
}

func recordHash(key, value []byte) uint64 {
	var d xxhash.Digest
	d.Reset()
	d.Write(binary.BigEndian.AppendUint64(nil, uint64(len(key))))
	d.Write(key)
	d.Write(value)
	return d.Sum64()
}

// unseal returns value without its hash. It returns false if the hash is wrong.
func unseal(key, value []byte) ([]byte, bool) {
	n := len(value) - 8
	if n < 0 || binary.BigEndian.Uint64(value[n:]) != recordHash(key, value[:n]) {
		return nil, false
	}
	return value[:n], true
}

func appendClientKey(dst []byte, id uint64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, clientKey), id)
}

// record returns c's record: floor, time and number of the last use, the number of
// results, and the results. Each result has its seq relative to floor, the index
// and kind of the failed condition or operation, the code and the rev. All of these
// are uvarints. If the client has an owner, the owner follows with its length.
func (c *client) record() []byte {
	dst := make([]byte, 0, 40+8*len(c.results))
	dst = binary.AppendUvarint(dst, c.floor)
	dst = binary.AppendUvarint(dst, uint64(c.lastUsed))
	dst = binary.AppendUvarint(dst, c.useSeq)
	dst = binary.AppendUvarint(dst, uint64(len(c.results)))
	for _, r := range c.results {
		what := uint64(r.index) << 1
		if r.op {
			what |= 1
		}
		dst = binary.AppendUvarint(dst, r.seq-c.floor)
		dst = binary.AppendUvarint(dst, what)
		dst = binary.AppendUvarint(dst, uint64(r.code))
		dst = binary.AppendUvarint(dst, uint64(r.rev))
	}
	if c.owner != "" {
		dst = appendString(dst, c.owner)
	}
	return seal(appendClientKey(nil, c.id), dst)
}

// decodeClient decodes the record of a client. If the record is invalid, it returns
// the reason.
func decodeClient(key, value []byte) (*client, string) {
	d := decoder{b: key[1:]}
	c := &client{id: d.uint64(), saved: true}
	if d.bad || len(d.b) > 0 {
		return nil, "its key does not decode"
	}
	value, ok := unseal(key, value)
	if !ok {
		return nil, "its hash is wrong"
	}
	d = decoder{b: value}
	c.floor = d.uvarint()
	c.lastUsed = d.int63()
	c.useSeq = d.uvarint()
	n := d.count(maxClientWindow)
	c.results = make([]result, 0, min(n, len(value)/4))
	for range n {
		if d.bad {
			break
		}
		r := result{seq: c.floor + d.uvarint()}
		what := d.count(2*MaxTxnParts + 1)
		r.op = what&1 != 0
		r.index = uint16(what >> 1)
		r.code = Code(d.count(uint64(numCodes) - 1))
		r.rev = d.int63()
		if r.seq < c.floor || len(c.results) > 0 && r.seq <= c.results[len(c.results)-1].seq {
			return nil, "its results are out of order"
		}
		c.results = append(c.results, r)
	}
	if len(d.b) > 0 {
		c.owner = strings.Clone(d.string())
		if c.owner == "" {
			d.fail()
		}
	}
	if d.bad || len(d.b) > 0 {
		return nil, "it does not decode"
	}
	return c, ""
}

func appendVersionKey(dst []byte, path string, rev int64) []byte {
	dst = append(append(append(dst, versionKey), path...), 0)
	return binary.BigEndian.AppendUint64(dst, uint64(rev))
}

// appendRecord returns the key and value of e's own record. The value contains flags and
// ordinal (1 byte each), the fields of level 3 that the flags announce, the time as a
// uvarint, and the author, the message and the
// file's value, each with its length. A deletion has no file value. appendRecord uses
// the array of b if it is large enough. The array then starts with the key.
func (e *Event) appendRecord(b []byte) (key, value []byte) {
	b = slices.Grow(b[:0], len(e.path)+len(e.Author())+len(e.Message())+len(e.value)+48)
	b = appendVersionKey(b, e.Path(), e.Rev)
	n := len(b)
	b = e.appendBody(b)
	return b[:n], b[n:]
}

// appendBody appends all fields of e except its path and rev.
func (e *Event) appendBody(b []byte) []byte {
	b = e.appendPosition(b)
	b = binary.AppendUvarint(b, uint64(e.Time))
	b = appendString(b, e.Author())
	b = appendString(b, e.Message())
	if !e.Del() {
		b = appendBytes(b, e.Value())
	}
	return b
}

// decodeVersion decodes the record of a single version, which the result aliases.
// If the record is invalid, it returns the reason.
func decodeVersion(key, value []byte) (v Version, problem string) {
	i := slices.Index(key, 0)
	if i < 0 || len(key) != i+9 {
		return v, "its key does not decode"
	}
	v.Path = aliasString(key[1:i])
	v.Rev = int64(binary.BigEndian.Uint64(key[i+1:]))
	d := decoder{b: value}
	d.eventBody(&v)
	if len(d.b) > 0 {
		return v, "it does not decode"
	}
	return v, v.problem(&d)
}

// eventBody decodes the fields that appendBody encodes.
func (d *decoder) eventBody(v *Version) {
	f := d.flags(eventDel | eventLast | eventWide | eventCounted)
	v.Del = f&eventDel != 0
	v.Last = f&eventLast != 0
	v.Ordinal = int(d.byte())
	if f&eventWide != 0 {
		v.Ordinal |= int(d.byte()) << 8
	}
	if f&eventCounted != 0 {
		v.Number = d.int63()
		v.Created = v.Rev - d.int63()
		if v.Del || v.Number == 0 || v.Created <= 0 {
			d.fail()
		}
	}
	if (f&eventWide != 0) != (v.Ordinal >= MaxOps) {
		d.fail()
	}
	v.Time = d.int63()
	v.Author = d.string()
	v.Message = d.string()
	if !v.Del {
		v.Value = d.bytes()
	}
}

// problem returns the reason why v is invalid, or "". d is the decoder that read v.
func (v *Version) problem(d *decoder) string {
	switch {
	case d.bad:
		return "it does not decode"
	case v.Rev <= 0 || v.Ordinal >= MaxTxnParts:
		return "its rev or ordinal is out of range"
	case v.Path == "/" || pathProblem(v.Path) != "":
		return "its path is not well formed"
	}
	return ""
}

// Snapshot is like Records, but put may keep its arguments.
func (s *Store) Snapshot(put func(key, value []byte) error) error {
	return s.Records(func(key, value []byte) error { return put(bytes.Clone(key), bytes.Clone(value)) })
}

// Records calls put with all records in key order and returns the first error. put
// must not retain its arguments.
func (s *Store) Records(put func(key, value []byte) error) error {
	if err := s.leadingRecords(put); err != nil {
		return err
	}
	return versionRecords(s.recordedVersions, s.history.since(0), put)
}

// versionRecords calls put with the records of versions, and then with the groups of history.
func versionRecords(versions iter.Seq[*Event], history []change, put func(key, value []byte) error) error {
	var key, value []byte
	for e := range versions {
		key, value = e.appendRecord(key)
		if err := put(key, value); err != nil {
			return err
		}
	}
	return groupRecords(splitGroups(history), put, func([]byte) error { return nil })
}

// leadingRecords calls put with the records that come before the versions. put may keep
// its arguments.
func (s *Store) leadingRecords(put func(key, value []byte) error) error {
	ids := make([]uint64, 0, len(s.clients.byID))
	for id := range s.clients.byID {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		if err := put(appendClientKey(nil, id), s.clients.byID[id].record()); err != nil {
			return err
		}
	}
	m := s.meta()
	if err := put(metaRecordKey(), m.record()); err != nil {
		return err
	}
	if s.Level3() {
		for _, r := range s.sections.records(maps.Keys(s.sections.byName)) {
			if err := put(r.key, r.value); err != nil {
				return err
			}
		}
	}
	return nil
}

// recordedVersions yields the versions that have their own record, in key order.
func (s *Store) recordedVersions(yield func(*Event) bool) {
	one := func(e *Event) bool {
		recorded := e.standalone || e.hasRecord(s.baseOf(e.path).rev)
		return !recorded || yield(e)
	}
	w := walker{
		nodes: s.nodes,
		enter: func(*node) bool { return true },
		visit: func(n *node) bool {
			for _, e := range n.past {
				if !one(e) {
					return false
				}
			}
			return n.head == nil || one(n.head)
		},
	}
	w.walk(s.root)
}
