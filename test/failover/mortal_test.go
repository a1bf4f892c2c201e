package failover

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"syscall"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/redis/agent"
	"github.com/doozer-store/doozer/redis/sentinel"
)

// crashingStore is a store that kills the process after it has written the state in the
// file fuse to the register.
type crashingStore struct {
	session.Store
	fuse string
}

func (cs crashingStore) Txn(ctx context.Context, t client.Txn) (int64, error) {
	rev, err := cs.Store.Txn(ctx, t)
	if err != nil {
		return rev, err
	}
	for _, op := range t.Do {
		if op.Path != failover.Paths(groupName).Register() {
			continue
		}
		r, err := failover.ParseRegister(op.Value, rev)
		state, burns := os.ReadFile(cs.fuse)
		if err == nil && burns == nil && string(state) == string(r.State) && os.Remove(cs.fuse) == nil {
			for {
				_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			}
		}
	}
	return rev, nil
}

// mortalAgent is the first argument with which TestMain runs an agent that kills
// itself. The others are STORE FUSE NAME REDIS ANNOUNCE DIR SENTINEL.
const mortalAgent = "mortal-agent"

func runMortal(ctx context.Context, args []string) error {
	store, fuse := args[0], args[1]
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	db, err := client.Open(ctx, store, client.WithLogger(log))
	if err != nil {
		return err
	}
	defer db.Close()
	a, err := agent.Open(ctx, agent.Config{
		Store: crashingStore{db, fuse}, Group: groupName, Name: args[2], Redis: args[3], Announce: args[4], Dir: args[5],
		Sentinel: args[6], Logger: log,
	})
	if err != nil {
		return err
	}
	lis, err := net.Listen("tcp", args[6])
	if err != nil {
		return err
	}
	s, err := sentinel.New(sentinel.Config{Groups: []sentinel.Group{{Source: a, Self: a.Name()}}, Logger: log})
	if err != nil {
		return err
	}
	go func() {
		if err := s.Serve(lis); !errors.Is(err, sentinel.ErrClosed) {
			log.Error("the Sentinel port stopped", "error", err)
		}
	}()
	defer s.Close()
	return a.Run(ctx)
}
