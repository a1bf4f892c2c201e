package testbed

import (
	"context"
	"errors"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/check"
)

// Call executes op with cl, waiting at most timeout. It adds the operation with its
// result to h, and returns it.
func Call(h *check.History, cl *client.Client, timeout time.Duration, op check.Op) check.Op {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	op.Call = h.Now()
	rev, err := execute(ctx, cl, &op)
	op.Return = h.Now()
	setResult(&op, rev, err)
	h.Add(op)
	return op
}

// execute makes the call and stores the data that it reads in op.
func execute(ctx context.Context, cl *client.Client, op *check.Op) (rev int64, err error) {
	msg := client.Message(op.ID)
	switch op.Kind {
	case check.Read, check.Local:
		var opts []client.ReadOption
		if op.Kind == check.Local {
			opts = append(opts, client.Local())
		}
		f, err := cl.Get(ctx, op.Path, opts...)
		op.Value = string(f.Value)
		return f.Rev, err
	case check.List:
		for f, err := range cl.Walk(ctx, op.Path, client.AtRev(op.At)) {
			if err != nil {
				return 0, err
			}
			op.Files = append(op.Files, FileOf(f))
		}
		return 0, nil
	case check.Write:
		if op.MaxDelay > 0 {
			return cl.Txn(ctx, client.Txn{Do: []client.Op{client.SetOp(op.Path, []byte(op.Value))}, Message: op.ID, MaxDelay: op.MaxDelay})
		}
		return cl.Set(ctx, op.Path, []byte(op.Value), msg)
	case check.CAS:
		return cl.Set(ctx, op.Path, []byte(op.Value), msg, condition(op.If))
	case check.Del:
		if op.If == 0 {
			return cl.Del(ctx, op.Path, msg)
		}
		return cl.Del(ctx, op.Path, msg, client.IfRev(op.If))
	}
	return cl.Txn(ctx, txnOf(op))
}

func condition(rev int64) client.WriteOption {
	if rev == 0 {
		return client.IfMissing()
	}
	return client.IfRev(rev)
}

// txnOf converts a transaction to a client.Txn. It has one condition for each part,
// so a failed condition has the same index as its part. For a part without a
// condition, it adds a condition that always holds.
func txnOf(op *check.Op) client.Txn {
	t := client.Txn{Message: op.ID}
	for _, p := range op.Parts {
		switch {
		case p.Missing:
			t.If = append(t.If, client.Missing(p.Path))
		case p.If != 0:
			t.If = append(t.If, client.Unchanged(p.Path, p.If))
		default:
			t.If = append(t.If, client.Cond{Path: p.Path})
		}
		switch {
		case p.Set:
			t.Do = append(t.Do, client.SetOp(p.Path, []byte(p.Value)))
		case p.Del:
			t.Do = append(t.Do, client.DelOp(p.Path))
		}
	}
	return t
}

// FileOf converts a client's file for package check.
func FileOf(f client.File) check.Event {
	return check.Event{Path: f.Path, Value: string(f.Value), Rev: f.Rev, ID: f.Message}
}

// setResult sets the outcome, the rev and the error of a call.
func setResult(op *check.Op, rev int64, err error) {
	var mismatch *client.RevMismatchError
	var late *client.TooLateError
	op.Rev = rev
	switch {
	case err == nil:
		op.Outcome = check.OK
		return
	case errors.Is(err, client.ErrUnknownOutcome):
		op.Outcome = check.Unknown
	case errors.As(err, &mismatch):
		op.Outcome = check.Mismatch
		op.Rev = mismatch.Rev
		op.Index = mismatch.Index
		return
	case errors.As(err, &late):
		op.Outcome, op.Rev = check.TooLate, late.Oldest
		return
	case errors.Is(err, client.ErrNotExist) && (op.Kind == check.Read || op.Kind == check.Local):
		op.Outcome, op.Rev = check.OK, 0
		return
	case errors.Is(err, client.ErrNotExist) && op.Kind == check.Del:
		op.Outcome, op.Rev = check.Mismatch, 0
		return
	default:
		op.Outcome = check.Failed
	}
	op.Rev = 0
	op.Err = err.Error()
}

// EventOf converts a client's event for package check.
func EventOf(e client.Event) check.Event {
	c := FileOf(e.File)
	c.Del = e.Del
	return c
}
