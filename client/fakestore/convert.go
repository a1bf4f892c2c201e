package fakestore

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/format/errcode"
	"github.com/doozer-store/doozer/store"
)

// This file converts between the types of package store and package client. In a
// cluster, the server, the protocol and the client do this.

func fileOf(e *store.Event) client.File {
	f := client.File{
		Path: strings.Clone(e.Path()), Len: int64(len(e.Value())), Rev: e.Rev, Time: time.Unix(0, e.Time),
		Author: e.Author(), Message: e.Message(), Created: e.Created(), Version: e.Version(),
	}
	if len(e.Value()) > 0 {
		f.Value = append([]byte(nil), e.Value()...)
	}
	return f
}

func eventOf(e *store.Event) client.Event { return client.Event{File: fileOf(e), Del: e.Del()} }

func infoOf(i store.Info) client.Info {
	info := client.Info{
		Path: strings.Clone(i.Path), IsDir: i.IsDir, Rev: i.Rev, Len: i.Len,
		Author: i.Author, Message: i.Message, Hash: i.Hash, Created: i.Created, Version: i.Version,
	}
	if i.Time != 0 {
		info.Time = time.Unix(0, i.Time)
	}
	return info
}

// conditionsOf converts conditions for the store. It converts an unknown kind to an
// invalid one, so the store rejects it.
func conditionsOf(list []client.Cond) (conds []store.Condition) {
	for _, c := range list {
		kind := ^store.CondKind(0)
		switch {
		case c.Kind == client.CondAny && c.Rev == 0:
			kind = store.Any
		case c.Kind == client.CondMissing:
			kind = store.Missing
		case c.Kind == client.CondUnchanged:
			kind = store.Unchanged
		case c.Kind == client.CondDirUnchanged:
			kind = store.DirUnchanged
		}
		conds = append(conds, store.Condition{Path: c.Path, Kind: kind, Rev: c.Rev})
	}
	return conds
}

// errorOf converts an error, which may come from the store, to the error that a
// caller of op on path receives.
func errorOf(op, path string, err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*store.Error](err); ok {
		err = withContext(op, path, e)
	}
	return &client.OpError{Op: op, Path: path, Err: err}
}

// withContext converts the store's error e. It adds which condition, operation or
// other path was rejected.
func withContext(op, path string, e *store.Error) error {
	err := reasonOf(e)
	switch {
	case op == "txn" && e.Path != "":
		return &client.TxnError{Index: e.Index, Op: e.Op, Path: e.Path, Err: err}
	case e.Path != "" && e.Path != path:
		return fmt.Errorf("%s: %w", e.Path, err)
	}
	return err
}

// reasonOf converts e to an error of package client.
func reasonOf(e *store.Error) error {
	sentinel := errcode.Named(e.Code.String())
	switch e.Code {
	case store.RevMismatch:
		m := &client.RevMismatchError{Path: e.Path, Rev: e.Rev, Index: e.Index}
		m.Dir = e.Msg != "" // only the condition on a directory has details
		if e.Present != nil {
			f := fileOf(e.Present)
			m.Present = &f
		}
		return m
	case store.TooLate:
		return &client.TooLateError{Oldest: e.Rev}
	case store.NoEnt, store.IsDir, store.NotDir:
		return sentinel
	}
	text := strings.TrimPrefix(e.Error(), strconv.Quote(e.Path)+": ")
	text = strings.TrimPrefix(strings.TrimPrefix(text, sentinel.Error()), ": ")
	if text == "" {
		return sentinel
	}
	return fmt.Errorf("%w: %s", sentinel, text)
}
