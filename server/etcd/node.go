package etcd

import (
	"context"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/etcdapi/mvccpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	hub "github.com/doozer-store/doozer/server/watch"
	"github.com/doozer-store/doozer/store"
)

// This file reads the node's state inside the process. Its errors are those of package client.

// Node is the part of server.InProcessAPI that the port uses.
type Node interface {
	Sync(ctx context.Context) *doozerpb.Error
	Commit(ctx context.Context, permit access.Permit, cmd *store.Command) (int64, *doozerpb.Error)
	Subscribe(permit access.Permit, g *store.Glob) (*hub.Subscription, *doozerpb.Error)
}

// nodeError converts an error of a Node, which may be nil.
func nodeError(e *doozerpb.Error) error {
	switch e.GetCode() {
	case doozerpb.Code_OK:
		return nil
	case doozerpb.Code_REV_MISMATCH, doozerpb.Code_NOENT:
		return &conflictError{path: e.Path}
	case doozerpb.Code_OVERLOADED:
		return overloadedError(time.Duration(e.RetryMs) * time.Millisecond)
	case doozerpb.Code_ISDIR:
		return fmt.Errorf("%s: %w", e.Path, client.ErrIsDir)
	case doozerpb.Code_NOTDIR:
		return fmt.Errorf("%s: %w", e.Path, client.ErrNotDir)
	case doozerpb.Code_TOO_LARGE:
		if !e.Op { // the request is too expensive; otherwise the store is full
			return explain(rpctypes.ErrGRPCRequestTooLarge, "%s", e.Message)
		}
		return client.ErrTooLarge
	}
	return fmt.Errorf("%w: %s", client.ErrUnknownOutcome, e.Message)
}

// view calls read with the node's state. read must be short, because it delays all writes.
func (s *Server) view(read func(*store.Store) *store.Error) error {
	if err := s.checkQuarantine(); err != nil {
		return err
	}
	var err *store.Error
	s.cfg.State.View(func(st *store.Store) { err = read(st) })
	return storeError(err)
}

func (s *Server) checkQuarantine() error {
	if s.cfg.State.Quarantined() != "" {
		return client.ErrQuarantined
	}
	return nil
}

// storeError converts an error of the store, which may be nil.
func storeError(err *store.Error) error {
	switch {
	case err == nil:
		return nil
	case err.Code == store.TooLate:
		return &client.TooLateError{Oldest: err.Rev}
	}
	return err
}

// allKeys matches the files of all keys.
var allKeys, _ = store.CompileGlob(etcdfile.KeyDir + "**")

// storeSummary has the rev and the size of the node's state at one moment.
type storeSummary struct {
	rev             int64
	fileCount, size int64 // of the whole store
}

func (s *Server) currentSummary() (storeSummary, error) {
	var p storeSummary
	err := s.view(func(st *store.Store) *store.Error {
		p = storeSummary{rev: st.Rev(), fileCount: st.Files(), size: st.Size()}
		return nil
	})
	return p, err
}

// oldestOf returns the oldest rev at which the keys can be read. The history has their changes
// after it.
func (s *Server) oldestOf(keys keyRange) (oldest int64, err error) {
	g, err := store.CompileGlob(keys.glob())
	if err != nil {
		return 0, err
	}
	err = s.view(func(st *store.Store) *store.Error {
		oldest = st.Reach(g).Oldest
		return nil
	})
	return oldest, err
}

// fileAt returns a file at a rev that the node has, or nil if it is missing. The caller must
// not modify its value.
func (s *Server) fileAt(ctx context.Context, path string, rev int64) (*client.File, error) {
	if err := ctx.Err(); err != nil || len(path) > store.MaxPath {
		return nil, err
	}
	var f *client.File
	err := s.view(func(st *store.Store) *store.Error {
		e, err := st.Get(path, rev)
		if err == nil {
			f = fileOf(e)
		} else if err.Code == store.NoEnt || err.Code == store.IsDir {
			return nil
		}
		return err
	})
	return f, err
}

// eachFile calls visit with the files that match glob at rev, until visit returns false.
func (s *Server) eachFile(glob string, rev int64, visit func(*store.Event) bool) error {
	g, err := store.CompileGlob(glob)
	if err != nil {
		return err
	}
	var found []*store.Event
	scan := store.Scan{Rev: rev, Visits: scanStep}
	for more := true; more; {
		found = found[:0]
		err := s.view(func(st *store.Store) (err *store.Error) {
			more, err = st.Find(g, &scan, func(e *store.Event) bool {
				found = append(found, e)
				return true
			})
			return err
		})
		if err != nil {
			return err
		}
		for _, e := range found {
			if !visit(e) {
				return nil
			}
		}
	}
	return nil
}

// fileOf returns the fields of e that the port needs.
func fileOf(e *store.Event) *client.File {
	return &client.File{Path: e.Path(), Value: e.Value(), Rev: e.Rev, Message: e.Message(), Created: e.Created(), Version: e.Version()}
}

// keyAt returns a key at rev, or nil if it is missing.
func (s *Server) keyAt(ctx context.Context, key []byte, rev int64) (*mvccpb.KeyValue, error) {
	f, err := s.fileAt(ctx, etcdfile.Path(key), rev)
	return keyValue(key, f), err
}

// keyValue converts the file of a key. It returns nil if f is nil.
func keyValue(key []byte, f *client.File) *mvccpb.KeyValue {
	if f == nil {
		return nil
	}
	lease := etcdfile.MetaOf(key, f.Message, f.Rev).Lease
	return &mvccpb.KeyValue{Key: key, Value: f.Value, ModRevision: f.Rev, CreateRevision: f.Created, Version: f.Version, Lease: lease}
}
