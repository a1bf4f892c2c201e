package state

import (
	"bufio"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/backup"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/internal/format/records"
	"github.com/doozer-store/doozer/store"
)

// LoadRecords builds a store from the records that the function from passes to add.
// They must be sorted by key. If restore is not nil, the store begins a new timeline.
// A damaged history is dropped: see store.Loader.Salvage.
func LoadRecords(restore *store.Restore, index uint64, from func(add func(k, v []byte) error) error) (*store.Store, error) {
	rl := &recordLoader{l: store.NewLoader(), batch: new(recordBatch)}
	if restore != nil {
		rl.l = store.NewRestorer(*restore)
	}
	if err := from(rl.add); err != nil {
		_ = rl.wait() // err is the first error
		return nil, err
	}
	return rl.finish(index)
}

// recordLoader builds a store from records. Three steps take about the same time:
// reading the records, decoding them into events, and inserting the events into the
// tree. For many records the steps run concurrently: the owner reads, a second
// goroutine decodes, and a third one inserts. The owner must call finish or wait at
// the end.
type recordLoader struct {
	l     *store.Loader
	batch *recordBatch // being filled by add

	group   *errgroup.Group // the two goroutines; nil until there are many records
	failed  <-chan struct{} // closed when one of them fails
	batches chan *recordBatch
	spare   chan *recordBatch // for reuse
}

// A batch is passed on when it has batchRecords records or batchBytes bytes.
const (
	batchRecords = 256
	batchBytes   = 128 << 10
)

// recordBatch has copies of consecutive records.
type recordBatch struct {
	bytes []byte
	ends  []int // offset of the end of each key and value
}

// add adds a record, like store.Loader.Add. An error in the record may be returned
// later, by another call to add, wait or finish.
func (rl *recordLoader) add(key, value []byte) error {
	b := rl.batch
	b.bytes = append(b.bytes, key...)
	b.ends = append(b.ends, len(b.bytes))
	b.bytes = append(b.bytes, value...)
	b.ends = append(b.ends, len(b.bytes))
	if len(b.ends) < 2*batchRecords && len(b.bytes) < batchBytes {
		return nil
	}
	if rl.group == nil {
		rl.start()
	}
	select {
	case rl.batches <- b:
	case <-rl.failed:
		return rl.wait()
	}
	select {
	case rl.batch = <-rl.spare:
	default:
		rl.batch = new(recordBatch)
	}
	return nil
}

func (rl *recordLoader) start() {
	group, ctx := errgroup.WithContext(context.Background())
	rl.group = group
	rl.failed = ctx.Done()
	rl.batches, rl.spare = make(chan *recordBatch, 2), make(chan *recordBatch, 4)
	batches := rl.batches
	decoded := make(chan []*store.Event, 4)
	group.Go(func() error {
		defer close(decoded)
		return rl.decode(ctx, batches, decoded)
	})
	group.Go(func() error {
		for events := range decoded {
			if err := rl.l.Link(events); err != nil {
				return err
			}
		}
		return nil
	})
}

// decode turns batches into events until batches is closed or ctx is done.
func (rl *recordLoader) decode(ctx context.Context, batches <-chan *recordBatch, decoded chan<- []*store.Event) error {
	for b := range batches {
		events, err := b.events(rl.l)
		if err != nil {
			return err
		}
		select {
		case decoded <- events:
		case <-ctx.Done():
			return nil
		}
		b.bytes, b.ends = b.bytes[:0], b.ends[:0]
		select {
		case rl.spare <- b:
		default:
		}
	}
	return nil
}

// events decodes the records with l.
func (b *recordBatch) events(l *store.Loader) ([]*store.Event, error) {
	all := make([]*store.Event, 0, len(b.ends)/2)
	start := 0
	for i := 0; i < len(b.ends); i += 2 {
		events, err := l.Decode(b.bytes[start:b.ends[i]], b.bytes[b.ends[i]:b.ends[i+1]])
		if err != nil {
			return nil, err
		}
		all = append(all, events...)
		start = b.ends[i+1]
	}
	return all, nil
}

// wait waits until all batches that were passed on are in the tree, and returns the
// first error. It may be called more than once.
func (rl *recordLoader) wait() error {
	if rl.group == nil {
		return nil
	}
	if rl.batches != nil {
		close(rl.batches)
		rl.batches = nil
	}
	return rl.group.Wait()
}

// finish returns the store, like store.Loader.Salvage.
func (rl *recordLoader) finish(index uint64) (*store.Store, error) {
	if err := rl.wait(); err != nil {
		return nil, err
	}
	events, err := rl.batch.events(rl.l)
	if err == nil {
		err = rl.l.Link(events)
	}
	if err != nil {
		return nil, err
	}
	return rl.l.Salvage(index)
}

// LoadBackup reads a backup into a store. It validates the data like a node that
// loads its checkpoint, and returns an error if the data is damaged. If restore is
// not nil, the store begins a new timeline.
func LoadBackup(r *bufio.Reader, restore *store.Restore) (backup.Header, *store.Store, error) {
	h, err := backup.ReadHeader(r)
	if err != nil {
		return h, nil, err
	}
	in, err := checkpoint.NewReader(r)
	if err != nil {
		return h, nil, backupError(err)
	}
	st, err := LoadRecords(restore, in.Meta().Index, func(add func(k, v []byte) error) error {
		return records.Each(in.Next, add)
	})
	if err != nil {
		return h, nil, backupError(err)
	}
	if st.Salvaged() {
		h.Salvaged = true
		h.Oldest = st.Oldest() - st.Raised()
	}
	if restore == nil && (st.Rev() != h.Rev || st.Oldest() != h.Oldest || st.Files() != h.Files) {
		return h, nil, fmt.Errorf("%w: the header does not match the data", backup.ErrDamaged)
	}
	return h, st, nil
}

// backupError turns an error about a damaged state into one about a damaged backup.
func backupError(err error) error {
	if errors.Is(err, checkpoint.ErrBadStream) || errors.Is(err, store.ErrDamaged) {
		return fmt.Errorf("%w: %w", backup.ErrDamaged, err)
	}
	return err
}
