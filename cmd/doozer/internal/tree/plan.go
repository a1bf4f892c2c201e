package tree

import (
	"context"
	"slices"

	"github.com/doozer-store/doozer/client"
)

// Plan lists the changes that bring files into a given state. In each Difference, Name
// is the path, A is the file in that state, and B is the current file without its
// value.
type Plan []Difference

// plan compares the wanted files with the current ones.
func plan(want, now source) (Plan, error) {
	var p Plan
	for d, err := range compare(want, now) {
		if err != nil {
			return nil, err
		}
		if d.B != nil {
			d.B.Value = nil
		}
		p = append(p, d)
	}
	return p, nil
}

// Transactions returns the number of transactions that the plan needs.
func (p Plan) Transactions() (n int) {
	b := &batch{send: func(context.Context, client.Txn) (int64, error) { n++; return 0, nil }}
	_ = changes(p.add).fill(context.Background(), b) // nothing is sent
	return n
}

// Do makes the changes. It stops with an error at a file that has changed since the
// plan was made.
func (p Plan) Do(ctx context.Context, db *client.Client, message string) (Done, error) {
	return changes(p.add).run(ctx, db, message)
}

// Check returns an error if the store would reject a part of the plan. It changes
// nothing.
func (p Plan) Check(ctx context.Context, db *client.Client, message string) error {
	return changes(p.add).check(ctx, db, message)
}

// Sorted returns the changes in the order in which to make them. Deletions come first,
// because a file may replace a directory, or vice versa. Files that grow come last, so
// that the others have made room for them.
func (p Plan) Sorted() Plan {
	rank := func(d Difference) int {
		switch {
		case d.A == nil:
			return 0
		case d.B != nil && int64(len(d.A.Value)) < d.B.Len:
			return 1
		}
		return 2
	}
	return slices.SortedStableFunc(slices.Values(p), func(a, b Difference) int { return rank(a) - rank(b) })
}

func (p Plan) add(ctx context.Context, b *batch) error {
	for _, d := range p.Sorted() {
		cond, op := b.expect(d.Name, d.B), client.DelOp(d.Name)
		if d.A != nil {
			op = client.SetOp(d.Name, d.A.Value)
		}
		if err := b.add(ctx, []client.Cond{cond}, op); err != nil {
			return err
		}
	}
	return nil
}
