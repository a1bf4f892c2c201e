package ring

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/doozer-store/doozer/client"
)

// Dir is the directory of the ring files.
const Dir = "/ring"

// Path returns the path of a ring's file. It fails if CheckName rejects the name.
func Path(name string) (string, error) {
	if err := CheckName(name); err != nil {
		return "", fmt.Errorf("ring %.140q: %w", name, err)
	}
	return Dir + "/" + name, nil
}

// Create writes the file of a new ring and returns its rev. If the ring exists, the
// error wraps client.ErrRevMismatch.
func Create(ctx context.Context, c *client.Client, name string, f *File, opts ...client.WriteOption) (int64, error) {
	path, err := Path(name)
	if err != nil {
		return 0, err
	}
	data, err := f.Encode()
	if err != nil {
		return 0, err
	}
	return c.Set(ctx, path, data, append(opts, client.IfMissing())...)
}

// Read returns the file of a ring and its rev, which is the ring's epoch. It
// returns the errors of client.Client.Get, and ErrBadFile if the file is invalid.
func Read(ctx context.Context, c *client.Client, name string, opts ...client.ReadOption) (*File, int64, error) {
	f, _, rev, err := read(ctx, c, name, opts...)
	return f, rev, err
}

func read(ctx context.Context, c *client.Client, name string, opts ...client.ReadOption) (*File, []byte, int64, error) {
	path, err := Path(name)
	if err != nil {
		return nil, nil, 0, err
	}
	at, err := c.Get(ctx, path, opts...)
	if err != nil {
		return nil, nil, 0, err
	}
	f, err := Decode(at.Value)
	if err != nil {
		return nil, nil, at.Rev, fmt.Errorf("%w (rev %d of %s)", err, at.Rev, path)
	}
	return f, at.Value, at.Rev, nil
}

// Edit changes the file of a ring atomically. It reads the file, calls fn to change
// it, and writes it back. If another client has written the file in the meantime,
// Edit starts again, so fn may be called several times, each time with a new File.
// If fn fails, Edit returns its error and writes nothing. While a node is down, Edit also
// refuses a change that would take its slots from the nodes that serve them.
//
// Edit returns the rev of the change. If fn changed nothing, it returns the rev of
// the file. opts may contain a client.Message but no conditions.
//
// After client.ErrUnknownOutcome the change may or may not have been made. Call
// Read to find out.
func Edit(ctx context.Context, c *client.Client, name string, fn func(*File) error, opts ...client.WriteOption) (int64, error) {
	for try := 1; ; try++ {
		f, before, rev, err := read(ctx, c, name)
		if err != nil {
			return 0, err
		}
		old := f.Clone()
		if err := fn(f); err != nil {
			return 0, err
		}
		after, err := f.Encode()
		if err != nil || bytes.Equal(before, after) {
			return rev, err
		}
		if err := checkStandIns(old, f); err != nil {
			return 0, err
		}
		changed, err := c.Set(ctx, Dir+"/"+name, after, append(opts[:len(opts):len(opts)], client.IfRev(rev))...)
		if !errors.Is(err, client.ErrRevMismatch) || try == maxEditAttempts {
			return changed, err
		}
	}
}
