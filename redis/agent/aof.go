package agent

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/doozer-store/doozer/internal/sys/stall"
)

// aofReader reads the append-only file of Redis, which consists of the parts in a manifest. Only
// the loop uses it.
type aofReader struct {
	*env
	disk stall.Worker
	// seq caches the result of baseSeq. seqOf has the fields of INFO for which it was read; when
	// one of them changes, baseSeq reads the manifest again.
	seq   int64
	seqOf [4]string
}

// aofPart is the base file or an incremental file of an append-only file.
type aofPart struct {
	path string
	size int64
	seq  int64 // its number among the parts of its kind
}

// withParts calls fn with the parts of the file. After an error, fn may still be running.
func (r *aofReader) withParts(ctx context.Context, fn func([]aofPart) error) error {
	dir, err := r.redis.get(ctx, "dir")
	if err != nil {
		return err
	}
	settings, err := r.redis.getAll(ctx, "append*")
	if err != nil {
		return err
	}
	manifest := filepath.Join(dir, settings["appenddirname"], settings["appendfilename"]+".manifest")
	return r.disk.Do(func() error {
		parts, err := listParts(manifest)
		if err != nil {
			return err
		}
		return fn(parts)
	}, func() bool { return true })
}

// size returns the size of the file, or false if that is unknown. base is the size of its first part.
func (r *aofReader) size(ctx context.Context, base int64) (int64, bool) {
	var size int64
	err := r.withParts(ctx, func(parts []aofPart) error {
		if parts[0].size != base {
			return os.ErrNotExist // in a container, that path may belong to another Redis
		}
		for _, p := range parts {
			size += p.size
		}
		return nil
	})
	if err != nil {
		return 0, false
	}
	return size, true
}

// baseSeq returns the number of the base file, or zero if that is unknown. It reads the manifest
// only for a new process, and around a rewrite.
func (r *aofReader) baseSeq(ctx context.Context, in info) int64 {
	of := [...]string{in["run_id"], in["loading"], in["aof_rewrites"], in["aof_rewrite_in_progress"]}
	if in["aof_enabled"] != "1" || of == r.seqOf {
		return r.seq
	}
	r.seqOf = of
	r.seq = 0
	var base aofPart
	if r.withParts(ctx, func(parts []aofPart) error { base = parts[0]; return nil }) == nil {
		r.seq = base.seq
	}
	return r.seq
}

// lacksRoom reports whether the disk of the file is known to have fewer than size bytes free.
func (r *aofReader) lacksRoom(ctx context.Context, size int64) bool {
	var st syscall.Statfs_t
	err := r.withParts(ctx, func(parts []aofPart) error { return syscall.Statfs(parts[0].path, &st) })
	return err == nil && st.Bavail*uint64(st.Bsize) < uint64(size)
}

// read returns the bytes of the file between two of its sizes.
func (r *aofReader) read(ctx context.Context, from, to int64) ([]byte, error) {
	var data []byte
	err := r.withParts(ctx, func(parts []aofPart) (err error) {
		data, err = readParts(parts, from, to)
		return err
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

// listParts returns the current parts in a manifest. There is at least one, and the base is first.
func listParts(manifest string) ([]aofPart, error) {
	text, err := os.ReadFile(manifest)
	if err != nil {
		return nil, err
	}
	var parts []aofPart
	for line := range strings.Lines(string(text)) {
		var name, kind string
		var seq int64
		if _, err := fmt.Sscanf(line, "file %s seq %d type %s", &name, &seq, &kind); err != nil {
			return nil, fmt.Errorf("%s: can't parse the line %q", manifest, line)
		}
		if kind == "h" {
			continue // a rewrite has replaced this part
		}
		path := filepath.Join(filepath.Dir(manifest), name)
		st, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		parts = append(parts, aofPart{path, st.Size(), seq})
	}
	if len(parts) == 0 {
		return nil, fmt.Errorf("%s lists no file", manifest)
	}
	return parts, nil
}

// readParts reads a range of bytes, which must be within one part.
func readParts(parts []aofPart, from, to int64) ([]byte, error) {
	var start int64
	for _, p := range parts {
		if start <= from && to <= start+p.size {
			return readAt(p.path, from-start, to-from)
		}
		start += p.size
	}
	return nil, fmt.Errorf("no part of the append-only file has the bytes %d to %d", from, to)
}

func readAt(path string, offset, length int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b := make([]byte, length)
	_, err = f.ReadAt(b, offset)
	return b, err
}
