package client

import (
	"bytes"
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/internal/format/frame"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// This file decodes the responses to gets, sets and lists without generated code, which
// allocates more.

// Field numbers of File, GetResponse, SetResponse and ListResponse in doozer.proto.
const (
	fieldFilePath    = 1
	fieldFileValue   = 2
	fieldFileRev     = 3
	fieldFileIsDir   = 4
	fieldFileLen     = 5
	fieldFileTime    = 6
	fieldFileAuthor  = 7
	fieldFileMessage = 8
	fieldFileCreated = 11
	fieldFileVersion = 12

	fieldGetFile = 2
	fieldSetRev  = 2

	fieldListRev   = 2
	fieldListFiles = 3
	fieldListMore  = 4
	fieldListGaps  = 5
)

// decodedFile is a decoded File message.
type decodedFile struct {
	File
	isDir bool
	hash  uint64
}

// decode replaces e with the File in b. It reuses the strings that stay the same.
func (e *decodedFile) decode(b []byte) error {
	path, author, message := e.Path, e.Author, e.Message
	*e = decodedFile{}
	text := func(b []byte, like string) string {
		if string(b) == like {
			return like
		}
		return string(b)
	}
	err := frame.EachField(b, func(f frame.Field) error {
		switch f.Num {
		case fieldFilePath:
			e.Path = text(f.Bytes, path)
		case fieldFileValue:
			e.Value = bytes.Clone(f.Bytes)
		case fieldFileRev:
			e.Rev = int64(f.Varint)
		case fieldFileIsDir:
			e.isDir = f.Varint != 0
		case fieldFileLen:
			e.Len = int64(f.Varint)
		case fieldFileTime:
			e.Time = timeOf(int64(f.Varint))
		case fieldFileAuthor:
			e.Author = text(f.Bytes, author)
		case fieldFileMessage:
			e.Message = text(f.Bytes, message)
		case fieldFileCreated:
			e.Created = int64(f.Varint)
		case fieldFileVersion:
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
func (e *decodedFile) decodeGet(b []byte) error {
	return frame.EachField(b, func(f frame.Field) error {
		if f.Num != fieldGetFile {
			return nil
		}
		return e.decode(f.Bytes)
	})
}

func (e *decodedFile) info() Info {
	return Info{
		Path: e.Path, IsDir: e.isDir, Rev: e.Rev, Len: e.Len, Time: e.Time, Author: e.Author, Message: e.Message,
		Hash: e.hash, Created: e.Created, Version: e.Version,
	}
}

// setResult is a decoded SetResponse.
type setResult struct{ rev int64 }

func (w *setResult) decode(b []byte) error {
	return frame.EachField(b, func(f frame.Field) error {
		if f.Num == fieldSetRev {
			w.rev = int64(f.Varint)
		}
		return nil
	})
}

// encodedPage is a ListResponse whose entries are still encoded.
type encodedPage struct {
	encoded []byte
	entries int
	rev     int64
	more    bool
	gaps    []Gap
}

func (p *encodedPage) decode(b []byte) error {
	p.encoded = b
	return frame.EachField(b, func(f frame.Field) error {
		switch f.Num {
		case fieldListRev:
			p.rev = int64(f.Varint)
		case fieldListFiles:
			p.entries++
		case fieldListMore:
			p.more = f.Varint != 0
		case fieldListGaps:
			return p.decodeGap(f.Bytes)
		}
		return nil
	})
}

// errStopped means that the consumer stopped reading.
var errStopped = errors.New("stopped")

// each decodes one entry after another into e, and calls fn until it returns false.
// each then returns errStopped.
func (p *encodedPage) each(e *decodedFile, fn func() bool) error {
	return frame.EachField(p.encoded, func(f frame.Field) error {
		if f.Num != fieldListFiles {
			return nil
		}
		err := e.decode(f.Bytes)
		if err == nil && !fn() {
			err = errStopped
		}
		return err
	})
}
