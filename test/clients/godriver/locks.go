package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session"
)

// heldResource is a lock, a leadership or a registration.
type heldResource struct {
	token   int64
	release func(context.Context) error
	valid   func() bool
	set     func(context.Context, string, []byte) (int64, error)
}

func (d *driver) doWithSession(ctx context.Context, c *client.Client, req request) (response, error) {
	object, _ := d.objects.Load(req.Of)
	h, _ := object.(heldResource)
	switch req.Do {
	case "held":
		return response{"held": h.valid()}, nil
	case "lock-set":
		return written(h.set(ctx, req.Path, req.Value))
	case "release":
		return nil, h.release(ctx)
	case "members":
		for instances, err := range registry.Watch(ctx, c, req.Name) {
			addrs := []string{}
			for _, in := range instances {
				addrs = append(addrs, in.Addr)
			}
			return response{"members": addrs}, err
		}
	case "lock", "lead", "join":
		h, err := d.acquire(ctx, req)
		d.objects.Store(req.ID, h)
		if req.Do == "join" {
			return nil, err
		}
		return response{"token": h.token}, err
	}
	return nil, fmt.Errorf("unknown verb %q", req.Do)
}

func (d *driver) acquire(ctx context.Context, req request) (heldResource, error) {
	if d.command {
		return d.runCommand(req.Name)
	}
	s, err := d.openSession(ctx)
	if err != nil {
		return heldResource{}, err
	}
	switch req.Do {
	case "join":
		m, err := registry.Join(ctx, s, req.Name, registry.Instance{Addr: req.Addr, Meta: req.Meta})
		return heldResource{release: m.Leave}, err
	case "lead":
		l, err := election.Campaign(ctx, s, req.Name, req.Addr)
		if err != nil {
			return heldResource{}, err
		}
		return heldResource{l.Term(), l.Resign, l.Valid, l.Set}, nil
	}
	l, err := acquireLock(ctx, s, req)
	if err != nil {
		return heldResource{}, err
	}
	return heldResource{l.Token(), l.Release, l.Valid, l.Set}, nil
}

func (d *driver) openSession(ctx context.Context) (_ *session.Session, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.session == nil {
		d.session, err = session.Open(ctx, d.client, session.TTL(milliseconds(d.opened.TTLMs)), session.WithLogger(slog.Default()))
	}
	return d.session, err
}

func acquireLock(ctx context.Context, s *session.Session, req request) (*lock.Lock, error) {
	var opts []lock.Option
	switch {
	case req.Mode == "read":
		opts = append(opts, lock.Read())
	case req.Mode == "write":
		opts = append(opts, lock.Write())
	case req.Limit != 0:
		opts = append(opts, lock.Limit(req.Limit))
	}
	if req.WaitMs == nil {
		return lock.Acquire(ctx, s, req.Name, opts...)
	}
	if *req.WaitMs == 0 {
		return lock.Try(ctx, s, req.Name, opts...)
	}
	ctx, cancel := context.WithTimeout(ctx, milliseconds(*req.WaitMs))
	defer cancel()
	l, err := lock.Acquire(ctx, s, req.Name, opts...)
	if errors.Is(err, context.DeadlineExceeded) {
		err = lock.ErrHeld
	}
	return l, err
}

// runCommand starts "doozer lock" with a command that runs until its stdin is closed.
func (d *driver) runCommand(name string) (h heldResource, err error) {
	d.mu.Lock()
	opened := d.opened
	d.mu.Unlock()
	cmd := exec.Command("doozer", "lock", "--ttl", milliseconds(opened.TTLMs).String(), "--timeout", milliseconds(opened.TimeoutMs).String(),
		name, "--", "sh", "-c", `echo "$DOOZER_LOCK_TOKEN"; cat`)
	cmd.Env = append(os.Environ(), "DOOZER_URI="+opened.URI)
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return h, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return h, err
	}
	if err := cmd.Start(); err != nil {
		return h, err
	}
	h.release = func(context.Context) error { return errors.Join(stdin.Close(), cmd.Wait()) }
	_, err = fmt.Fscan(stdout, &h.token)
	return h, err
}
