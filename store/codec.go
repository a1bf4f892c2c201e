package store

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"unsafe"
)

// The first byte of an encoded command is its version:
//
//	1  the original version, for all commands that need none of the following
//	2  a Configure with volatile globs
//	3  a command that was checked by access rules
//	4  a Configure with Size or Reserve
//	5  a write that needs level 3 or begins it
//	6  a write that needs level 4 or begins it
//
// A node that is too old for a level doesn't know its version, and so stops at such a write.
const (
	commandVersion  = 1
	volatileVersion = 2
	checkedVersion  = 3
	sizeVersion     = 4
	level3Version   = 5
	level4Version   = 6

	newestVersion = level4Version
)

// opDel is the flag of a delete operation.
const opDel = 1

// useReserve is the flag of Command.UseReserve.
const useReserve = 1

// levelVersion returns level3Version or level4Version if c is encoded with it, and otherwise 0.
func (c *Command) levelVersion() byte {
	level := c.wantedLevel()
	switch {
	case c.Kind == Configure:
		return 0
	case level >= 4 || c.forgets():
		return level4Version
	case level == 3 || c.UseReserve || c.NeedsPrepare():
		return level3Version
	}
	return 0
}

// Append appends the encoding of c to dst:
//
//	version  1 byte
//	kind     1 byte
//	flags    1 byte (1: use the reserve), from version 5 on
//	checked  uvarint, in version 3, and from version 5 on
//	client   uvarint; unless it is 0, followed by seq and ack as uvarints
//	author   uvarint length, bytes
//	message  uvarint length, bytes
//	conds    uvarint count; for each: kind 1 byte, path, rev uvarint
//	ops      uvarint count; for each: flags 1 byte (1: delete), path and,
//	         unless it is a delete, value; both as length and bytes
//	config   only for Configure: cluster id 16 bytes; epoch, history, history
//	         bytes, client TTL, max clients and client window as uvarints;
//	         in versions 2 and 4 also the volatile globs as length and bytes;
//	         in version 4 also Size and Reserve as uvarints
//
// The log stores this encoding. A change needs a new version, and older versions
// must remain readable.
func (c *Command) Append(dst []byte) []byte {
	version := byte(commandVersion)
	switch {
	case c.Kind == Configure && c.Config != nil && (c.Config.Size != 0 || c.Config.Reserve != 0):
		version = sizeVersion
	case c.Kind == Configure && c.Config != nil && c.Config.Volatile != "":
		version = volatileVersion
	case c.levelVersion() != 0:
		version = c.levelVersion()
	case c.Checked != 0:
		version = checkedVersion
	}
	dst = append(dst, version, byte(c.Kind))
	if version >= level3Version {
		var flags byte
		if c.UseReserve {
			flags |= useReserve
		}
		dst = append(dst, flags)
	}
	if version == checkedVersion || version >= level3Version {
		dst = binary.AppendUvarint(dst, c.Checked)
	}
	dst = binary.AppendUvarint(dst, c.Client)
	if c.Client != 0 {
		dst = binary.AppendUvarint(dst, c.Seq)
		dst = binary.AppendUvarint(dst, c.Ack)
	}
	dst = appendString(dst, c.Author)
	dst = appendString(dst, c.Message)
	dst = binary.AppendUvarint(dst, uint64(len(c.Conds)))
	for i := range c.Conds {
		cond := &c.Conds[i]
		dst = append(dst, byte(cond.Kind))
		dst = appendString(dst, cond.Path)
		dst = binary.AppendUvarint(dst, uint64(cond.Rev))
	}
	dst = binary.AppendUvarint(dst, uint64(len(c.Ops)))
	for i := range c.Ops {
		op := &c.Ops[i]
		if op.Del {
			dst = appendString(append(dst, opDel), op.Path)
			continue
		}
		dst = appendString(append(dst, 0), op.Path)
		dst = appendBytes(dst, op.Value)
	}
	if c.Kind == Configure && c.Config != nil {
		dst = c.Config.append(dst)
	}
	if version == volatileVersion || version == sizeVersion {
		dst = appendString(dst, c.Config.Volatile)
	}
	if version == sizeVersion {
		dst = c.Config.appendSizes(dst)
	}
	return dst
}

// Size returns the number of bytes that count toward Options.MaxCommand. It is at least the
// length of c's encoding. A watch gets all changes of a rev in one message, and each repeats
// the author and the message. So these count again for each operation beyond MaxOps.
func (c *Command) Size() int {
	n := 128 + len(c.Author) + len(c.Message)
	for i := range c.Conds {
		n += 16 + len(c.Conds[i].Path)
	}
	for i := range c.Ops {
		n += 16 + len(c.Ops[i].Path) + len(c.Ops[i].Value)
	}
	return n + max(0, len(c.Ops)-MaxOps)*(len(c.Author)+len(c.Message))
}

// DecodeCommand is the inverse of Append. The command aliases b, which must not
// change while the command is in use. The error is an *Error with Code BadRequest.
func DecodeCommand(b []byte) (Command, error) {
	var c Command
	if err := c.decode(b); err != nil {
		return Command{}, err
	}
	return c, nil
}

// Readable returns an error if b is a command of a newer version than this program
// supports. A node that finds such a command in its log must stop. If it skipped
// the command, its state would differ from the state of newer nodes.
func Readable(b []byte) error {
	if len(b) > 0 && b[0] > newestVersion {
		return fmt.Errorf("command version %d is not supported, only versions up to %d", b[0], newestVersion)
	}
	return nil
}

// decode sets c to the command in b. It reuses c's slices if they are large enough.
func (c *Command) decode(b []byte) *Error {
	d := decoder{b: b}
	version := d.byte()
	if version < commandVersion || version > newestVersion {
		return badRequest("unsupported command version")
	}
	*c = Command{Kind: Kind(d.byte()), Conds: c.Conds[:0], Ops: c.Ops[:0]}
	if version == checkedVersion {
		c.Checked = d.uvarint()
		if c.Checked == 0 || c.Kind == Configure {
			d.fail()
		}
	}
	maxParts := uint64(MaxOps)
	if version >= level3Version {
		c.UseReserve = d.flags(useReserve) != 0
		c.Checked = d.uvarint()
		maxParts = min(MaxTxnParts, uint64(len(b)))
	}
	c.Client = d.uvarint()
	if c.Client != 0 {
		c.Seq = d.uvarint()
		c.Ack = d.uvarint()
	}
	c.Author = d.string()
	c.Message = d.string()
	for range d.count(maxParts) {
		c.Conds = append(c.Conds, Condition{Kind: CondKind(d.byte()), Path: d.string(), Rev: d.int63()})
	}
	for range d.count(maxParts) {
		op := Op{Del: d.flags(opDel)&opDel != 0, Path: d.string()}
		if !op.Del {
			op.Value = d.bytes()
		}
		c.Ops = append(c.Ops, op)
	}
	if c.Kind == Configure {
		c.Config = d.config()
	}
	if version == volatileVersion || version == sizeVersion {
		if c.Kind != Configure {
			return badRequest("this command version is only valid for a configure command")
		}
		c.Config.Volatile = d.string()
		if version == sizeVersion {
			d.sizes(c.Config)
		}
		if version == volatileVersion && c.Config.Volatile == "" || version == sizeVersion && c.Config.Size == 0 && c.Config.Reserve == 0 {
			d.fail()
		}
	}
	wanted := c.levelVersion()
	wrongVersion := wanted != version && max(wanted, version) >= level3Version
	if d.bad || len(d.b) > 0 || wrongVersion {
		return badRequest("the command does not decode")
	}
	return nil
}

// append appends all settings except those that were added in later versions.
func (c *Config) append(dst []byte) []byte {
	dst = append(dst, c.ClusterID[:]...)
	dst = binary.AppendUvarint(dst, c.Epoch)
	dst = binary.AppendUvarint(dst, uint64(c.History))
	dst = binary.AppendUvarint(dst, uint64(c.HistoryBytes))
	dst = binary.AppendUvarint(dst, uint64(c.ClientTTL))
	dst = binary.AppendUvarint(dst, uint64(c.MaxClients))
	return binary.AppendUvarint(dst, uint64(c.ClientWindow))
}

// config decodes the settings that append encodes.
func (d *decoder) config() *Config {
	c := new(Config)
	copy(c.ClusterID[:], d.next(len(c.ClusterID)))
	c.Epoch = d.uvarint()
	c.History = d.int63()
	c.HistoryBytes = d.int63()
	c.ClientTTL = d.int63()
	c.MaxClients = int(d.int63())
	c.ClientWindow = int(d.int63())
	return c
}

// appendSizes appends Size and Reserve.
func (c *Config) appendSizes(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(c.Size)), uint64(c.Reserve))
}

// sizes decodes the settings that appendSizes encodes.
func (d *decoder) sizes(c *Config) {
	c.Size = d.int63()
	c.Reserve = int(d.int63())
}

// decoder reads encoded values from the front of b. After the first error, bad is
// set, b is empty and all values are zero.
type decoder struct {
	b   []byte
	bad bool
}

func (d *decoder) fail() {
	d.b, d.bad = nil, true
}

func (d *decoder) next(n int) []byte {
	if n > len(d.b) {
		d.fail()
		return nil
	}
	b := d.b[:n:n]
	d.b = d.b[n:]
	return b
}

func (d *decoder) byte() byte {
	if len(d.b) == 0 {
		d.fail()
		return 0
	}
	c := d.b[0]
	d.b = d.b[1:]
	return c
}

// flags reads a byte and fails if it has bits that are not in known.
func (d *decoder) flags(known byte) byte {
	f := d.byte()
	if f&^known != 0 {
		d.fail()
	}
	return f
}

// uvarint rejects encodings that are longer than necessary. A decoded command
// therefore always encodes to the same bytes again.
func (d *decoder) uvarint() uint64 {
	if len(d.b) > 0 && d.b[0] < 0x80 { // the common case
		return uint64(d.byte())
	}
	v, n := binary.Uvarint(d.b)
	if n <= 0 || n != max(1, (bits.Len64(v)+6)/7) {
		d.fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

// int63 reads a uvarint that fits into an int64.
func (d *decoder) int63() int64 {
	v := d.uvarint()
	if v > 1<<63-1 {
		d.fail()
		return 0
	}
	return int64(v)
}

// count reads a uvarint and fails if it is above limit.
func (d *decoder) count(limit uint64) int {
	n := d.uvarint()
	if n > limit {
		d.fail()
		return 0
	}
	return int(n)
}

func (d *decoder) uint64() uint64 {
	if b := d.next(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

func (d *decoder) bytes() []byte {
	n := d.uvarint()
	if n > uint64(len(d.b)) {
		d.fail()
		return nil
	}
	return d.next(int(n))
}

func (d *decoder) string() string { return aliasString(d.bytes()) }

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// aliasString returns b as a string without copying it, so that decoding a command
// does not allocate strings. The store copies the strings that it keeps.
func aliasString(b []byte) string {
	return unsafe.String(unsafe.SliceData(b), len(b))
}
