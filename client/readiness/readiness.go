// Package readiness (internal to doozer) finds out whether a cluster would accept writes
// without any one of its voters. It uses only what every client can see.
//
// The other voters must be a majority, must store entries, and must reach each other without the
// stopped voter. So Check demands that
//
//   - there are at least three voters, and the leader has no change of members pending. During
//     a change, a majority of the old voters is needed too;
//   - each voter serves, follows the same leader, and has a direct link to each other voter;
//   - each voter has room for the next file of its log;
//   - each voter has stored and applied an entry that Check has caused. The entry is fixed, so
//     later writes don't delay the result.
//
// A client can't make one follower call another. It can only wait until their own pings would have
// found a broken link, and that wait is nearly all of the time that Check takes.
package readiness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

const (
	// linkNotice is the time after which a node reports a link that has broken: two intervals
	// of its pings, and half a second to connect through a relay. See consensus/transport.
	linkNotice = 2500 * time.Millisecond
	// storeTimeout is the time that each voter gets to store an entry that a majority has.
	storeTimeout = 5 * time.Second
	// pollInterval is the time between two looks at the voters that lack the entry.
	pollInterval = 200 * time.Millisecond
)

// Result describes a cluster in which any one voter may be stopped.
type Result struct {
	Voters   []string // their names
	Warnings []string // of the voters; none of them prevents a stop
}

// Check succeeds if any one voter may be stopped. Otherwise its error says whom the cluster
// waits for, or why that is unknown. It changes no file.
func Check(ctx context.Context, db *client.Client) (Result, error) {
	linksKnown := time.Now().Add(linkNotice)
	first, err := askNodes(ctx, db)
	if err != nil {
		return Result{}, err
	}
	index, err := commitEntry(ctx, db, first)
	if err != nil {
		return Result{}, err
	}
	deadline := time.Now().Add(storeTimeout)
	for pause := time.Until(linksKnown); ; pause = pollInterval {
		if err := sleep.For(ctx, pause); err != nil {
			return Result{}, err
		}
		now, err := askNodesAgain(ctx, db, first)
		if err != nil {
			return Result{}, err
		}
		err = now.checkStored(index)
		if err == nil {
			return Result{now.names(), now.warnings()}, nil
		}
		if time.Now().After(deadline) {
			return Result{}, err
		}
	}
}

// commitEntry returns the index of a committed entry that did not exist before the call.
func commitEntry(ctx context.Context, db *client.Client, first *clusterStatus) (index uint64, err error) {
	// A status may lag behind the latest commit, but not behind the previous commit.
	for range 2 {
		if err := db.Nop(ctx); err != nil {
			return 0, fmt.Errorf("a test write has failed: %w", err)
		}
	}
	now, err := askNodesAgain(ctx, db, first)
	if err != nil {
		return 0, err
	}
	return now.leader.CommitIndex, nil
}

// askNodes asks all nodes for their status. It fails unless all voters seem well.
func askNodes(ctx context.Context, db *client.Client) (*clusterStatus, error) {
	nodes, err := db.Status(ctx)
	if err != nil {
		return nil, err
	}
	cs, err := newClusterStatus(nodes)
	if err != nil {
		return nil, err
	}
	return cs, cs.checkVoters()
}

// askNodesAgain is like askNodes, but also fails if the leader or the voters are not those of
// first.
func askNodesAgain(ctx context.Context, db *client.Client, first *clusterStatus) (*clusterStatus, error) {
	now, err := askNodes(ctx, db)
	if err != nil {
		return nil, err
	}
	sameID := func(a, b client.Member) bool { return a.ID == b.ID }
	if now.leader.Term != first.leader.Term || !slices.EqualFunc(now.voters, first.voters, sameID) {
		return nil, errors.New("the leader or the voters have just changed")
	}
	return now, nil
}
