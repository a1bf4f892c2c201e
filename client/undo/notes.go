package undo

// This file has the messages of a Planner. The texts name no flag and no button: the command and
// the page add their own advice.

import (
	"fmt"
	"strings"

	"github.com/doozer-store/doozer/client/tree"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// NoteKind is the subject of a Note.
type NoteKind int

// The kinds of notes, with the fields that they set.
const (
	SkippedExcepted  NoteKind = iota + 1
	SearchedWritable          // Paths has the globs
	OmittedSettings           // Paths
	OmittedLiveState          // Files, Live
	KeptNeeded                // Paths, Live
	KeptSequence              // Paths
	PartOfChange              // Revs, AllRevs
	PartsMissing              // Revs
	Unfinished                // Revs
	DeletedEarlier            // Paths
)

// Note tells the user what a plan leaves out, or where it has not looked. Its Kind decides which
// other fields are set.
type Note struct {
	Kind    NoteKind
	Paths   []string
	Files   int              // the number of omitted files
	Live    []livestate.Kind // the kinds of live state that the note is about
	Revs    tree.Revs        // the revs that the note is about
	AllRevs tree.Revs        // the revs of the whole change to which Revs belong
}

// Omits reports whether n names something that the plan is known to leave out. The other notes say
// only where it has looked.
func (n Note) Omits() bool {
	return n.Kind != SkippedExcepted && n.Kind != SearchedWritable && n.Kind != Unfinished
}

func (n Note) String() string {
	switch n.Kind {
	case SkippedExcepted:
		return "did not look at the files that your access rule excepts"
	case SearchedWritable:
		return "looked only where you may write: " + strings.Join(n.Paths, " ")
	case OmittedSettings:
		return fmt.Sprintf("omitted %s: access rules and limits are reverted only if you name them alone", FirstAndMore(n.Paths))
	case OmittedLiveState:
		var kinds []string
		for _, k := range n.Live {
			kinds = append(kinds, k.String())
		}
		files := "files"
		if n.Files == 1 {
			files = "file"
		}
		return fmt.Sprintf("omitted %d %s that running programs coordinate with (%s)", n.Files, files, strings.Join(kinds, ", "))
	case KeptNeeded:
		return fmt.Sprintf("%s was not deleted: %s needs it", n.Paths[0], n.Live[0])
	case KeptSequence:
		return n.Paths[0] + " was not changed: a sequence never goes back"
	case DeletedEarlier:
		return "omitted what was deleted earlier: " + SomeAndMore(n.Paths, 3)
	case PartOfChange:
		return partOf(n.Revs, n.AllRevs)
	case PartsMissing:
		return partOf(n.Revs, nil)
	}
	return fmt.Sprintf("found no end of the change of rev %s: it may have stopped halfway", n.Revs)
}

// partOf describes a part of a change. whole is nil if it is unknown.
func partOf(part, whole tree.Revs) string {
	if whole == nil {
		return fmt.Sprintf("rev %s is only a part of a change, and other parts have left the history or are hidden from you", part)
	}
	return fmt.Sprintf("rev %s is only a part of a change that took the revs %s", part, whole)
}

// Cause is the reason for a Refusal.
type Cause int

// The causes, with the fields that they set besides Revs.
const (
	ChangesNotInHistory Cause = iota + 1
	RevNotInHistory           // dropped, or the rewrite of a volatile file such as a heartbeat
	VersionNotInHistory       // Path
	NoneWritable
	MayHideFiles // Author, Globs
	OnlyAPart    // AllRevs, unless parts are missing
)

// Refusal is the error of an undo that might take back only a part of a change.
type Refusal struct {
	Cause Cause
	// Revs are the revs that can't be undone.
	Revs tree.Revs
	// AllRevs are the revs of the whole change to which Revs belong.
	AllRevs tree.Revs
	// Path is the file whose earlier version is missing.
	Path string
	// Author has made the change, and is not the caller.
	Author string
	// Globs match the files that the caller can see.
	Globs []string
}

func (r *Refusal) Error() string {
	switch r.Cause {
	case ChangesNotInHistory:
		return fmt.Sprintf("the history may have lost changes of rev %s", r.Revs)
	case RevNotInHistory:
		return fmt.Sprintf("the history doesn't have rev %s, which may have been a heartbeat", r.Revs)
	case VersionNotInHistory:
		return fmt.Sprintf("the history doesn't have %s as it was before rev %s", r.Path, r.Revs)
	case NoneWritable:
		return fmt.Sprintf("rev %s has changed no file that you may write", r.Revs)
	case MayHideFiles:
		return fmt.Sprintf("rev %s is by %s, and may have changed files that you can't read", r.Revs, r.Author)
	}
	return partOf(r.Revs, r.AllRevs)
}

// FirstAndMore names the first path, and counts the others.
func FirstAndMore(paths []string) string { return SomeAndMore(paths, 1) }

// SomeAndMore names the first n paths, and counts the others.
func SomeAndMore(paths []string, n int) string {
	if len(paths) <= n {
		return strings.Join(paths, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(paths[:n], ", "), len(paths)-n)
}
