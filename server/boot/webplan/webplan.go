// Package webplan (internal to doozer) plans undos and reverts for the web UI.
//
// It runs package undo, like the command line, as a client that reaches its own node in memory with
// the caller's credentials. So every read passes admission, and is limited and audited as usual.
// The node writes nothing and keeps no state: the page shows the steps, and sends them as one
// transaction. A plan also reports whether it leaves something out, and whether the changes that it
// overwrites need a warning.
//
// A plan counts as a request of the caller, until its response is sent. If it needs more memory
// than one request may have, or more than one transaction, the page shows the command instead.
//
// The tests here cover the response. Those of server/webui make plans on a node.
package webplan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fileset"
	"github.com/doozer-store/doozer/client/tree"
	"github.com/doozer-store/doozer/client/undo"
	"github.com/doozer-store/doozer/internal/format/marks"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server"
	"github.com/doozer-store/doozer/server/httpapi"
	"github.com/doozer-store/doozer/server/wire"
)

// timeout limits the wait for a turn and the reads of a plan. The page waits a little longer.
const timeout = 10 * time.Second

// maxOverwritten limits the overwritten changes that a plan lists. It is more than people read. The
// changes of a program could fill many megabytes.
const maxOverwritten = 10_000

// Planner serves the plans of a node.
type Planner struct{ Node server.InProcessAPI }

// Plan writes the plan for req to w, as JSON. It writes nothing if it returns an error, which is
// a gRPC error.
func (p Planner) Plan(ctx context.Context, req httpapi.PlanRequest, w io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	share := p.Node.Admission().ShareOf(ctx)
	memory := &planMemory{hold: share.NewRequestHold()}
	defer memory.release()
	j := &planJob{PlanRequest: req, planner: undo.Planner{Timeout: timeout, Live: undo.NoLiveState, MaxOverwritten: maxOverwritten}}
	j.out.Revs = tree.Revs(req.Undo).String()
	var err error
	if refusal := share.PlanInTurn(ctx, func() { err = p.run(ctx, j, memory) }); refusal != nil {
		return wire.Status(refusal)
	}
	if overloaded, ok := errors.AsType[*overloadedError](err); ok {
		return wire.Status(overloaded.refusal)
	}
	if errors.Is(err, client.ErrDenied) {
		return wire.Status(wire.Errorf(doozerpb.Code_DENIED, "%v", err))
	}
	if err != nil {
		j.out.refuse(err)
	}
	j.out.write(w)
	return nil
}

// run connects j to the node as the caller of ctx, and makes its plan.
func (p Planner) run(ctx context.Context, j *planJob, memory *planMemory) error {
	if err := memory.reserve(clientBytes); err != nil {
		return err
	}
	dial, stop := p.Node.Pipe(ctx)
	defer stop()
	db, err := client.Open(ctx, "doozer:?ca=127.0.0.1:1&stay=named", client.WithDialOptions(dial...)) // the pipe ignores the address
	if err != nil {
		return err
	}
	defer db.Close()
	rev, err := db.Rev(ctx)
	if err != nil {
		return err
	}
	if wanted := slices.Max(append([]int64{j.To}, j.Undo...)); wanted > rev {
		return fmt.Errorf("rev %d is in the future: the store is only at rev %d", wanted, rev)
	}
	j.now = tree.StateAt{DB: db, Rev: rev, Reserve: memory.reserve}
	permit := p.Node.Admission().Permit(ctx)
	j.mayWrite = func(path string) bool { return permit.CheckWrite(path) == nil }
	switch {
	case j.Undo != nil:
		return j.undo(ctx)
	case j.To != 0:
		return j.revert(ctx)
	}
	_, err = j.noteHidden(ctx)
	return err
}

// planJob makes one plan.
type planJob struct {
	httpapi.PlanRequest
	planner  undo.Planner
	now      tree.StateAt
	mayWrite func(path string) bool
	out      response
}

func (j *planJob) undo(ctx context.Context) error {
	opts := undo.Options{AllParts: true, AcceptHidden: j.Mine}
	if j.Path != "" {
		opts.Only = []string{j.Path}
	}
	u, err := j.planner.Undo(ctx, j.now, j.Undo, opts)
	j.out.Revs = u.Revs.String()
	if refused, ok := errors.AsType[*undo.Refusal](err); ok && refused.Cause == undo.NoneWritable && len(j.Undo) > 1 {
		return &offerError{refused.Error(), offerMine} // the other revs may be the caller's
	}
	if err == nil && j.Path != "" {
		err = j.planner.NoteDeleted(ctx, j.now, u, j.Path)
	}
	if err == nil {
		j.describeRevs(u)
		err = j.finish(ctx, u.Result, u.Overwritten, tree.DirCondition{})
	}
	j.out.Message = marks.OfUndo(j.out.Revs, j.out.Partial)
	j.out.OnlyWritable = j.Mine && !j.out.Partial
	if j.out.OnlyWritable {
		j.out.Message += ": in all files that I may write"
	}
	return err
}

// describeRevs lists the revs that u takes back, and notes those that it leaves out.
func (j *planJob) describeRevs(u *undo.Undo) {
	found := map[int64]bool{}
	for _, rev := range u.Found {
		found[rev.Rev] = true
		j.out.Undone = append(j.out.Undone, undoneRev(rev))
	}
	others := slices.DeleteFunc(slices.Clone(u.Revs), func(rev int64) bool { return found[rev] })
	if j.Mine && len(others) > 0 {
		j.out.omit((&undo.Refusal{Cause: undo.NoneWritable, Revs: others}).Error())
	}
}

func (j *planJob) revert(ctx context.Context) error {
	db := j.now.DB
	was := tree.StateAt{DB: db, Rev: j.To, Skipped: tree.NewSkippedFiles(j.Partial)}
	r, err := j.planner.Revert(ctx, j.Path, was, j.now)
	if errors.Is(err, client.ErrTooLate) && !j.Partial {
		// Without gaps, no other file reaches back further.
		if gaps, _ := db.Gaps(ctx, fileset.Of(j.Path).Below(), client.AtRev(j.To)); len(gaps) > 0 {
			return &offerError{tree.DescribeGaps(gaps), offerPartial}
		}
	}
	if err != nil {
		return err
	}
	overwritten, err := r.Overwritten(ctx)
	if err != nil {
		return err
	}
	for _, path := range j.Skip {
		delete(overwritten, path)
	}
	self, err := db.Self(ctx)
	if err != nil {
		return err
	}
	j.out.Harmless = overwritten.Harmless(j.Path, self.Identity)
	j.out.omit(was.Skipped.Lines()...)
	visibility, err := j.noteHidden(ctx)
	if err != nil {
		return err
	}
	if visibility.HasExceptions || was.Skipped.Any() || len(j.Skip) > 0 {
		// The node would deny the condition, or a busy file would make it fail.
		r.DirCondition = tree.DirCondition{}
	}
	return j.finish(ctx, r.Result, overwritten, r.DirCondition)
}

// noteHidden adds a note if the caller's rule may hide files of j.Path.
func (j *planJob) noteHidden(ctx context.Context) (*tree.Visibility, error) {
	visibility, err := tree.VisibilityOf(ctx, j.now.DB)
	if err == nil && visibility.MayHide(j.Path) {
		j.out.omit(undo.Note{Kind: undo.SkippedExcepted}.String())
	}
	return visibility, err
}

// finish converts a result to the response.
func (j *planJob) finish(ctx context.Context, r undo.Result, overwritten undo.OverwrittenChanges, dirCond tree.DirCondition) error {
	for _, n := range r.Notes {
		j.out.Notes = append(j.out.Notes, n.String())
		j.out.Partial = j.out.Partial || n.Omits()
	}
	if len(j.Skip) > 0 {
		j.out.omit("left out " + undo.SomeAndMore(j.Skip, 3))
		r.Plan = slices.DeleteFunc(r.Plan, func(step tree.Step) bool { return slices.Contains(j.Skip, step.Path) })
	}
	var forbidden []string
	plan := slices.DeleteFunc(r.Plan, func(step tree.Step) bool {
		if j.mayWrite(step.Path) {
			return false
		}
		forbidden = append(forbidden, step.Path)
		return true
	})
	if forbidden != nil {
		text := "you may not write " + undo.FirstAndMore(forbidden)
		if !j.Mine {
			return &offerError{text, offerMine}
		}
		j.out.omit(text)
	}
	limit, err := j.now.DB.MaxTxnBytes(ctx)
	if err != nil {
		return err
	}
	txn, usesDirCond, err := plan.Txn(ctx, dirCond, limit)
	if err = cmp.Or(err, j.now.Reserve(stepBytes*len(plan))); err != nil {
		return err
	}
	if usesDirCond {
		j.out.DirCondition = &dirCondition{dirCond.Dir, dirCond.Rev}
	}
	j.out.setSteps(plan, txn, overwritten)
	return nil
}
