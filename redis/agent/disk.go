package agent

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/stall"
	"github.com/doozer-store/doozer/internal/sys/wholefile"
	"github.com/doozer-store/doozer/redis/position"
)

// Only the loop can replace a master that hangs, while the heartbeats and the promises continue
// without it. So it must outlast a disk that stalls. The table has all its uses of a disk, and how
// each copes with a stall. "The last result counts" means that a slow read is not awaited, and the
// result of the previous read is used.
//
//	the records below               written in the background; read only in Open
//	the configuration of Redis      the last result counts; awaited until the node has joined
//	passwords and certificates      the last result counts (the program doozer reads them)
//	the size of a running SAVE      the last result counts (the probe reads it)
//	the append-only file            read once for each process; given up after stall.Limit
//	lost commands and copies        awaited; given up after stall.Limit if the master is lost
//
// The hook runs on its own goroutine, and the program's log has a queue.

// The records in the agent's directory, besides those of package position. floorFile has the floor,
// and droppedWritesFile a droppedWriteRecord. copyFile has no data of Redis, but the position at
// which a full copy from the master began (fullCopyTracker.from). fencedFile has the run id of a
// process that started fenced.
const (
	floorFile         = "floor.json"
	droppedWritesFile = "soundness.json"
	copyFile          = "copy"
	fencedFile        = "fenced"
)

// stalledNote is the note of a node whose agent waits for a disk.
const stalledNote = "its disk does not respond; check the disks of Redis and of the agent's --dir"

// markStall adds to s that the agent has waited too long for a disk. Any goroutine may call it.
func (a *Agent) markStall(s *failover.Stat) {
	reading := a.setup.fence.conf.Stalled() || a.state.aof.disk.Stalled() || a.probe.saving.Stalled()
	if reading || a.records.stalled() || a.rescue.copies.disk.Stalled() {
		s.DiskStalled = true
		s.Note = cmp.Or(s.Note, stalledNote)
	}
}

// recordFiles has the small files in the agent's directory by their names. It implements
// position.Dir, and is safe for concurrent use.
type recordFiles map[string]*stall.File

// openRecords reads the records in dir. An unreadable one counts as empty.
func openRecords(dir string) recordFiles {
	r := make(recordFiles)
	for _, name := range []string{position.RecordFile, position.OriginFile, floorFile, droppedWritesFile, copyFile, fencedFile} {
		path := filepath.Join(dir, name)
		data, _ := wholefile.Read(path)
		write := writeFile
		if name == position.RecordFile {
			data = unseal(data)
			write = writeInPlace
		}
		r[name] = stall.NewFile(data, func(data []byte) error { return write(path, data) })
	}
	return r
}

// Load implements position.Dir.
func (r recordFiles) Load(name string, v any) error { return json.Unmarshal(r[name].Stored(), v) }

// Store implements position.Dir.
func (r recordFiles) Store(name string, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return r[name].Store(data)
}

// Pending implements position.Dir.
func (r recordFiles) Pending(name string) bool { return r[name].Pending() }

// stalled reports whether the write of any record stalls.
func (r recordFiles) stalled() bool {
	for _, f := range r {
		if f.Stalled() {
			return true
		}
	}
	return false
}

// wait waits until no record is being written.
func (r recordFiles) wait() {
	for _, f := range r {
		f.Wait()
	}
}

// writeFile writes a file atomically and syncs it to disk.
func writeFile(path string, data []byte) error {
	return wholefile.Write(path, path+".tmp", data)
}

// sector is the number of bytes that a disk writes at once.
const sector = 512

// writeInPlace is like writeFile for a JSON object that changes every few seconds. A new file would
// make ext4 commit its journal. That records the new length of the append-only file, but not its
// newest data. After a power cut, the append-only file would end in zeros, and Redis would not
// start.
//
// If the write is torn, the old and the new object are both lost. That is safe only for the
// position: without it, a server can't win an election.
func writeInPlace(path string, object []byte) error {
	data := seal(object)
	st, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && st.Size() != int64(len(data)) {
		return writeFile(path, data)
	}
	// Unlike File.Sync, this does not commit the journal for the time of the change.
	f, err := os.OpenFile(path, os.O_WRONLY|syscall.O_DSYNC, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

// sealFormat is the start of a sealed object, with the checksum of the original.
const sealFormat = `{"crc":"%08x",`

// seal adds a checksum to a JSON object with at least one field, and pads it to a sector.
func seal(object []byte) []byte {
	sealed := fmt.Appendf(nil, sealFormat+"%s", crc32.ChecksumIEEE(object), object[1:])
	return fmt.Appendf(nil, "%-*s", sector, sealed)
}

// unseal reverses seal. It returns nil if data is damaged. A stored record that is shorter
// than a sector has no seal.
func unseal(data []byte) []byte {
	if len(data) < sector {
		return data
	}
	_, fields, _ := bytes.Cut(data, []byte(","))
	object := append([]byte("{"), bytes.TrimSpace(fields)...)
	if !bytes.Equal(seal(object), data) {
		return nil
	}
	return object
}
