package webplan

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/tree"
	"github.com/doozer-store/doozer/client/undo"
)

// The page offers an action only if it avoids the refusal.
func TestRefusalOffers(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want offer
	}{
		{&offerError{"two files have gaps", offerPartial}, offerPartial},
		{&undo.Refusal{Cause: undo.MayHideFiles}, offerMine},
		{&undo.Refusal{Cause: undo.OnlyAPart}, offerMine},
		{&undo.Refusal{Cause: undo.ChangesNotInHistory}, ""},
		{fmt.Errorf("walk: %w", errTooLarge), offerCommand},
		{tree.ErrNeedsBatches, offerCommand},
		{context.DeadlineExceeded, offerCommand},
		{errors.Join(context.DeadlineExceeded, client.ErrNoQuorum), ""},
		{undo.ErrNoChange, ""},
	} {
		r := response{Notes: []string{"about steps that it no longer has"}}
		r.refuse(tt.err)
		if r.Refusal.Offer != tt.want || r.Refusal.Text == "" || r.Notes != nil {
			t.Errorf("%v: got %+v with the notes %q, want the offer %q and no notes", tt.err, r.Refusal, r.Notes, tt.want)
		}
	}
}

// The page builds its transaction from the steps, so they must have each operation and condition.
func TestResponseHasTransaction(t *testing.T) {
	restored, deleted := &client.File{Value: []byte("x")}, &client.File{}
	deleted.Rev = 7
	plan := tree.Plan{{Path: "/a", Wanted: restored}, {Path: "/b", Current: deleted}}
	txn := client.Txn{
		If: []client.Cond{client.Unchanged("/b", 7)},
		Do: []client.Op{client.DelOp("/b"), client.SetOp("/a", restored.Value)},
	}
	var r response
	r.omit("left out /c")
	r.setSteps(plan, txn, undo.OverwrittenChanges{"/b": {{Rev: 7, Author: "bob"}}})
	var out strings.Builder
	r.write(&out)

	want := `{"plan":{"notes":["left out /c"],"partial":true},"steps":[` +
		`{"path":"/b","rev":7,"check":true,"del":true,"lost":[{"rev":7,"time":"0001-01-01T00:00:00Z","author":"bob"}]},` +
		`{"path":"/a","rev":0,"value_base64":"eA=="}]}`
	if got := strings.ReplaceAll(out.String(), "\n", ""); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
