package client

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/internal/frame"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// This file decodes the responses to gets and lists without generated code, which
// allocates more. The field numbers are those of doozer.proto.

// entry is a decoded File message.
type entry struct {
	File
	isDir bool
	hash  uint64
}

// decode replaces e with the File in b. It reuses the strings that stay the same.
func (e *entry) decode(b []byte) error {
	like := e.File
	*e = entry{}
	text := func(b []byte, like string) string {
		if string(b) == like {
			return like
		}
		return string(b)
	}
	err := frame.EachField(b, func(f frame.Field) error {
		switch f.Num {
		case 1:
			e.Path = text(f.Bytes, like.Path)
		case 2:
			e.Value = bytes.Clone(f.Bytes)
		case 3:
			e.Rev = int64(f.Varint)
		case 4:
			e.isDir = f.Varint != 0
		case 5:
			e.Len = int64(f.Varint)
		case 6:
			e.Time = timeOf(int64(f.Varint))
		case 7:
			e.Author = text(f.Bytes, like.Author)
		case 8:
			e.Message = text(f.Bytes, like.Message)
		case 11:
			e.Created = int64(f.Varint)
		case 12:
			e.Version = int64(f.Varint)
		}
		return nil
	})
	if err == nil && e.isDir { // EachField skips the hash
		var dir doozerpb.File
		err = proto.Unmarshal(b, &dir)
		e.hash = dir.GetHash()
	}
	return err
}

// decodeGet decodes a GetResponse into e, which has the path of the request.
func (e *entry) decodeGet(b []byte) error {
	return frame.EachField(b, func(f frame.Field) error {
		if f.Num != 2 {
			return nil
		}
		return e.decode(f.Bytes)
	})
}

func (e *entry) info() Info {
	return Info{
		Path: e.Path, IsDir: e.isDir, Rev: e.Rev, Len: e.Len, Time: e.Time, Author: e.Author, Message: e.Message,
		Hash: e.hash, Created: e.Created, Version: e.Version,
	}
}

// page is a ListResponse whose entries are still encoded.
type page struct {
	encoded []byte
	entries int
	rev     int64
	more    bool
}

func (p *page) decode(b []byte) error {
	p.encoded = b
	return frame.EachField(b, func(f frame.Field) error {
		switch f.Num {
		case 2:
			p.rev = int64(f.Varint)
		case 3:
			p.entries++
		case 4:
			p.more = f.Varint != 0
		}
		return nil
	})
}

// each decodes one entry after another into e, and calls fn until it returns false.
// each then returns errStopped.
func (p *page) each(e *entry, fn func() bool) error {
	return frame.EachField(p.encoded, func(f frame.Field) error {
		if f.Num != 3 {
			return nil
		}
		err := e.decode(f.Bytes)
		if err == nil && !fn() {
			err = errStopped
		}
		return err
	})
}
