package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

// Format is the version of the file format.
const Format = 1

// maxHeader limits the size of the header line. With a hundred nodes, it has about
// 10 KB.
const maxHeader = 1 << 20

// ErrDamaged means that the file is not a backup, or was changed.
var ErrDamaged = errors.New("damaged backup")

// ErrNoHeader means that the file does not start like a backup. It may be encrypted.
var ErrNoHeader = fmt.Errorf("%w: it does not start with a backup header", ErrDamaged)

// Header describes the content of a backup.
type Header struct {
	Format  int    `json:"doozer_backup"`
	Cluster string `json:"cluster"` // its id, in hex
	Epoch   uint64 `json:"epoch"`
	// History is the random id of the cluster's history, in hex. Backups of older
	// versions lack it.
	History string `json:"history,omitempty"`
	// Rev is the last rev in the backup. Oldest is the first rev that can be
	// restored.
	Rev    int64 `json:"rev"`
	Oldest int64 `json:"oldest"`
	// Time is the time of the last command in the state, by the cluster's clock.
	// Taken is the time of the backup, by the node's clock.
	Time  time.Time `json:"time"`
	Taken time.Time `json:"taken"`
	Files int64     `json:"files"`
	// Keyed means that the cluster serves only callers with keys.
	Keyed bool `json:"keyed,omitempty"`
	// Size is the number of bytes after the header.
	Size int64 `json:"size"`
	// Nodes are the members of the cluster. Node is the name of the node that made
	// the backup, and Version is the version of its program.
	Nodes   []Node `json:"nodes"`
	Node    string `json:"node"`
	Version string `json:"version"`

	// Salvaged is not stored. It means that loading has dropped a damaged history.
	Salvaged bool `json:"-"`
}

// Node is a member of the cluster.
type Node struct {
	ID    uint64 `json:"id"`
	Name  string `json:"name"`
	Addr  string `json:"addr"`
	Voter bool   `json:"voter"`
}

// Encode returns the two lines of the header.
func (h Header) Encode() ([]byte, error) {
	h.Format = Format
	line, err := json.Marshal(h)
	if err != nil {
		return nil, fmt.Errorf("backup: encode the header: %w", err)
	}
	line = append(line, '\n')
	sum := sha256.Sum256(line)
	return append(hex.AppendEncode(line, sum[:]), '\n'), nil
}

// ReadHeader reads the two lines of the header, and leaves r at the start of the
// state.
func ReadHeader(r *bufio.Reader) (Header, error) {
	var lines [2][]byte
	for i := range lines {
		for len(lines[i]) == 0 || lines[i][len(lines[i])-1] != '\n' {
			part, err := r.ReadSlice('\n')
			lines[i] = append(lines[i], part...)
			switch {
			case i == 0 && !isHeader(lines[0]), len(lines[i]) > maxHeader:
				return Header{}, ErrNoHeader
			case err == io.EOF:
				return Header{}, fmt.Errorf("%w: it is cut short", ErrDamaged)
			case err != nil && err != bufio.ErrBufferFull:
				return Header{}, err
			}
		}
	}
	return decode(lines[0], lines[1])
}

// isHeader reports whether line could start a header of any version.
func isHeader(line []byte) bool {
	want := []byte(`{"doozer_backup":`)
	n := min(len(line), len(want))
	return bytes.Equal(line[:n], want[:n])
}

func decode(line, sum []byte) (h Header, err error) {
	want := sha256.Sum256(line)
	if string(bytes.TrimSuffix(sum, []byte("\n"))) != hex.EncodeToString(want[:]) {
		return Header{}, fmt.Errorf("%w: the SHA-256 of its first line is wrong", ErrDamaged)
	}
	if err := json.Unmarshal(line, &h); err != nil {
		return Header{}, fmt.Errorf("%w: its first line: %v", ErrDamaged, err)
	}
	if h.Format > Format {
		return Header{}, fmt.Errorf("it has format %d, this version reads %d: use a newer doozer", h.Format, Format)
	}
	if h.Size < sha256.Size {
		return Header{}, fmt.Errorf("%w: its state has only %d bytes", ErrDamaged, h.Size)
	}
	return h, nil
}
