package sequence

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// MaxBlock is the largest size of a block.
const MaxBlock = 1_000_000_000

var (
	// ErrBadName means that the name is not valid for a sequence. A valid name has
	// no slash and none of the characters *?[]{}\.
	ErrBadName = lockqueue.ErrBadName
	// ErrBadBlock means that the size of the block is not between 1 and MaxBlock.
	ErrBadBlock = errors.New("bad block")
	// ErrBadFile means that the file of the sequence does not contain a positive
	// number, or that no numbers remain.
	ErrBadFile = errors.New("bad file")
)

// Sequence generates unique numbers. It is safe for concurrent use and does not
// need to be closed.
type Sequence struct {
	st    session.Store
	path  string
	block int64

	// sem is a semaphore that guards the fields below. Unlike a mutex, it lets
	// callers stop waiting when their context is done.
	sem        chan struct{}
	next, last int64 // the remaining numbers of the block
}

// Open returns the sequence with the given name. A new sequence starts at 1, unless
// the store was restored. block is the number of values that are reserved with one
// write; programs may use different values. Open makes no request.
func Open(st session.Store, name string, block int) (*Sequence, error) {
	if err := owned.CheckName(name); err != nil {
		return nil, fmt.Errorf("sequence: %w", err)
	}
	if block < 1 || block > MaxBlock {
		return nil, fmt.Errorf("sequence %s: %w: %d is not between 1 and %d", name, ErrBadBlock, block, MaxBlock)
	}
	return &Sequence{st: st, path: livestate.SequenceDir + name, block: int64(block), sem: make(chan struct{}, 1), next: 1}, nil
}

// Next returns the next number. It returns the errors of client.Client.Set and
// ErrBadFile. After an error it can be called again.
func (s *Sequence) Next(ctx context.Context) (int64, error) {
	select {
	case s.sem <- struct{}{}:
	case <-ctx.Done():
		return 0, fmt.Errorf("%s: %w", s.path, ctx.Err())
	}
	defer func() { <-s.sem }()
	if s.next > s.last {
		if err := s.refill(ctx); err != nil {
			return 0, err
		}
	}
	s.next++
	return s.next - 1, nil
}

// refill reserves a new block in the store.
func (s *Sequence) refill(ctx context.Context) error {
	for {
		var first int64
		cond := client.Missing(s.path)
		f, err := s.st.Get(ctx, s.path)
		if err == nil {
			cond = client.Unchanged(s.path, f.Rev)
			first = livestate.ParseSequence(f.Value)
			if first == 0 || first > math.MaxInt64-s.block {
				return fmt.Errorf("%w: %s contains %q", ErrBadFile, s.path, f.Value)
			}
		} else if errors.Is(err, client.ErrNotExist) {
			first, err = s.start(ctx)
		}
		if err != nil {
			return err
		}
		_, err = s.st.Txn(ctx, client.Txn{
			If: []client.Cond{cond},
			Do: []client.Op{client.SetOp(s.path, livestate.EncodeSequence(first+s.block))},
		})
		if errors.Is(err, client.ErrRevMismatch) {
			continue // another program has reserved this block
		}
		if err == nil {
			s.next, s.last = first, first+s.block-1
		}
		return err
	}
}

// start returns the first number of a sequence that has no file. In a restored store,
// the file may be missing because it is newer than the backup. The sequence then starts
// at the current rev, which the restore has raised above the numbers that were issued.
func (s *Sequence) start(ctx context.Context) (int64, error) {
	var epoch uint64
	rev, err := s.st.Rev(ctx, client.Served(func(h client.Header) { epoch = h.Epoch }))
	if epoch <= 1 {
		return 1, err
	}
	return rev, err
}
