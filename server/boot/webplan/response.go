package webplan

// This file has the JSON that restore.js reads.

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/tree"
	"github.com/doozer-store/doozer/client/undo"
)

// response is a plan. Its steps are in the order of the transaction.
type response struct {
	// Revs are the revs of an undo, as arguments of the command.
	Revs string `json:"revs,omitempty"`
	// Undone describes those of Revs that the caller can see.
	Undone []undoneRev `json:"undone,omitempty"`
	// Message is the reason that the history should record for an undo.
	Message string   `json:"message,omitempty"`
	Notes   []string `json:"notes,omitempty"`
	// Partial reports that the steps may cover only some of the requested files.
	Partial bool `json:"partial,omitempty"`
	// OnlyWritable reports that an undo covers all files that the caller may write, and that it is
	// unknown whether its revs have changed others. The answer would reveal something of hidden files.
	OnlyWritable bool `json:"only_writable,omitempty"`
	// Harmless reports that the overwritten changes need no warning. See
	// undo.OverwrittenChanges.Harmless.
	Harmless bool     `json:"harmless,omitempty"`
	Refusal  *refusal `json:"refusal,omitempty"`
	// DirCondition names a directory in which nothing may have changed since a rev. It replaces the
	// conditions on the files below it.
	DirCondition *dirCondition `json:"guard,omitempty"`
	steps        []step
}

// undoneRev is undo.RevSummary.
type undoneRev struct {
	Rev     int64     `json:"rev"`
	Time    time.Time `json:"time"`
	Path    string    `json:"path"`
	Author  string    `json:"author"`
	Message string    `json:"message,omitempty"`
}

// dirCondition is tree.DirCondition.
type dirCondition struct {
	Path string `json:"path"`
	Rev  int64  `json:"rev"`
}

// step changes one file.
type step struct {
	Path string `json:"path"`
	// Rev is the current rev of the file, or 0 if it is missing. If Check is set, that is a
	// condition of the transaction.
	Rev   int64  `json:"rev"`
	Check bool   `json:"check,omitempty"`
	Del   bool   `json:"del,omitempty"`
	Value []byte `json:"value_base64,omitempty"`
	// Overwritten has the later changes that the step discards, oldest first.
	Overwritten []overwrittenChange `json:"lost,omitempty"`
}

// overwrittenChange is undo.Change.
type overwrittenChange struct {
	Rev     int64     `json:"rev"`
	Time    time.Time `json:"time"`
	Author  string    `json:"author"`
	Message string    `json:"message,omitempty"`
	Del     bool      `json:"del,omitempty"`
	Earlier int       `json:"earlier,omitempty"`
}

// refusal explains a plan without steps.
type refusal struct {
	Text  string `json:"text"`
	Offer offer  `json:"offer,omitempty"`
}

// offer is an action that avoids a refusal.
type offer string

const (
	offerMine    offer = "mine"    // repeat the request with that parameter
	offerPartial offer = "partial" // likewise
	offerCommand offer = "command" // use the command line
)

// offerError refuses a plan, and offers the caller a part of it.
type offerError refusal

func (e *offerError) Error() string { return e.Text }

// omit adds notes about files that r leaves out.
func (r *response) omit(notes ...string) {
	r.Notes = append(r.Notes, notes...)
	r.Partial = r.Partial || len(notes) > 0
}

// refuse makes err the reason why r has no steps.
func (r *response) refuse(err error) {
	r.Notes = nil
	r.Refusal = &refusal{Text: err.Error()}
	refused, _ := errors.AsType[*undo.Refusal](err)
	switch offered, hasOffer := errors.AsType[*offerError](err); {
	case hasOffer:
		r.Refusal.Offer = offered.Offer
	case refused != nil && (refused.Cause == undo.MayHideFiles || refused.Cause == undo.OnlyAPart):
		r.Refusal.Offer = offerMine
	case refused != nil && (refused.Cause == undo.ChangesNotInHistory || refused.Cause == undo.VersionNotInHistory):
		r.Refusal.Text += "; to get single files back, restore them from their history"
	case errors.Is(err, errTooLarge), errors.Is(err, tree.ErrNeedsBatches):
		r.Refusal = &refusal{"this change is too large for the page", offerCommand}
	case errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, client.ErrNoQuorum):
		r.Refusal = &refusal{"the node has not finished the comparison in " + timeout.String(), offerCommand}
	}
}

// setSteps describes txn, which carries out plan.
func (r *response) setSteps(plan tree.Plan, txn client.Txn, overwritten undo.OverwrittenChanges) {
	index := make(map[string]int, len(txn.Do))
	r.steps = make([]step, len(txn.Do))
	for i, op := range txn.Do {
		index[op.Path] = i
		r.steps[i] = step{Path: op.Path, Del: op.Del, Value: op.Value}
		for _, c := range overwritten[op.Path] {
			r.steps[i].Overwritten = append(r.steps[i].Overwritten, overwrittenChange{c.Rev, c.Time, c.Author, c.Message, c.Del, c.Earlier})
		}
	}
	for _, planned := range plan {
		if planned.Current != nil {
			r.steps[index[planned.Path]].Rev = planned.Current.Rev
		}
	}
	for _, c := range txn.If {
		r.steps[index[c.Path]].Check = true
	}
}

// write sends r as {"plan": ..., "steps": [...]}. It encodes one step at a time, to need no second
// copy of the values. Writes fail only if the client has disconnected.
func (r *response) write(to io.Writer) {
	w := bufio.NewWriter(to)
	enc := json.NewEncoder(w)
	_, _ = w.WriteString(`{"plan":`)
	_ = enc.Encode(r)
	_, _ = w.WriteString(`,"steps":[`)
	for i := range r.steps {
		if i > 0 {
			_ = w.WriteByte(',')
		}
		if enc.Encode(&r.steps[i]) != nil {
			return
		}
	}
	_, _ = w.WriteString("]}\n")
	_ = w.Flush()
}
