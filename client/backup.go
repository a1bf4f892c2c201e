package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// Backup writes a backup of the whole store, including its history, to w. The
// backup contains every change that was acknowledged before the call. The backup
// comes from a standby if possible, otherwise from a follower, and otherwise from
// the leader. With Local, it comes from a node named in the target, and may be out
// of date.
//
// The backup is complete only if Backup returns nil. Its first line describes the
// contents. Its last 32 bytes are a SHA-256 checksum, which doozer and doozerd
// verify. Only ctx limits the duration. The caller needs the right to read
// everything.
func (c *Client) Backup(ctx context.Context, w io.Writer, opts ...ReadOption) error {
	local := ReadConfigOf(opts...).Local
	nodes, err := c.reachableNodes(ctx, local)
	if err != nil {
		return &OpError{Op: "backup", Err: err}
	}
	slices.SortStableFunc(nodes, func(a, b NodeStatus) int { return cmp.Compare(backupRank(a), backupRank(b)) })
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	for _, n := range nodes {
		var begun bool
		if begun, err = c.backupFrom(ctx, n.Addr, w, local); err == nil {
			return nil
		}
		if begun || ctx.Err() != nil || errors.Is(err, ErrDenied) {
			break
		}
	}
	switch {
	case c.life.Err() != nil:
		err = ErrClosed
	case ctx.Err() != nil:
		err = ctx.Err()
	case errors.Is(err, ErrDenied):
		return &OpError{Op: "backup", Path: "/**", Err: err}
	}
	return &OpError{Op: "backup", Err: err}
}

// reachableNodes returns the nodes of the client's cluster that respond, at least one.
// With named, it returns only nodes of the target.
func (c *Client) reachableNodes(ctx context.Context, named bool) ([]NodeStatus, error) {
	all, err := c.Status(ctx)
	if err != nil {
		return nil, reasonOf(err)
	}
	own, given := string(c.ClusterID()), c.router.Nodes.TargetAddrs()
	nodes := slices.DeleteFunc(all, func(n NodeStatus) bool {
		return !n.Reachable || string(n.ClusterID) != own || named && !slices.Contains(given, n.Addr)
	})
	if len(nodes) == 0 {
		return nil, c.router.Nodes.Describe()
	}
	return nodes, nil
}

// backupRank returns the order in which nodes are asked for a backup, lowest first.
func backupRank(n NodeStatus) int {
	switch {
	case n.NotReady != "":
		return 3
	case n.Role == RoleLearner:
		return 0
	case n.Role == RoleLeader:
		return 2
	}
	return 1
}

// backupFrom requests a backup from one node. It uses a separate connection, so
// that other calls don't wait behind the backup's messages. begun reports whether
// anything was written to w.
func (c *Client) backupFrom(ctx context.Context, addr string, w io.Writer, local bool) (begun bool, err error) {
	pings := grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: backupPing, Timeout: backupSilence})
	conn, err := c.router.Nodes.Dial(addr, pings)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	stream, err := doozerpb.NewOperatorClient(conn).Backup(ctx, &doozerpb.BackupRequest{Local: local})
	if err != nil {
		return false, backupError(addr, err)
	}
	for {
		m, err := stream.Recv()
		if err == io.EOF {
			return begun, nil
		}
		if err != nil {
			return begun, backupError(addr, err)
		}
		if m.Header != nil {
			if err := c.router.Cluster.Check(m.Header); err != nil {
				return begun, err
			}
		}
		begun = true
		if _, err := w.Write(m.Data); err != nil {
			return begun, err
		}
	}
}

// backupError adds the node's address to an error. If the node is too old for
// backups, the error says so.
func backupError(addr string, err error) error {
	if status.Code(err) == codes.Unimplemented {
		return fmt.Errorf("%s: its doozerd is too old to send backups: upgrade it", addr)
	}
	return fmt.Errorf("%s: %w", addr, rpcError(err))
}
