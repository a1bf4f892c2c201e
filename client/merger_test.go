package client

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// scripted parses one message of a script:
//
//	progress 5 | snapshot /a@1 /b@2 | end 5 | events +/a@6 -/b@6 | resync 9
func scripted(t *testing.T, line string) *doozerpb.WatchResponse {
	t.Helper()
	kinds := map[string]doozerpb.WatchResponse_Kind{
		"progress": doozerpb.WatchResponse_PROGRESS, "snapshot": doozerpb.WatchResponse_SNAPSHOT,
		"end": doozerpb.WatchResponse_SNAPSHOT_END, "events": doozerpb.WatchResponse_EVENTS,
		"resync": doozerpb.WatchResponse_RESYNC,
	}
	words := strings.Fields(line)
	res := &doozerpb.WatchResponse{Header: &doozerpb.Header{Epoch: 1}, Kind: kinds[words[0]]}
	for _, w := range words[1:] {
		name, rev, ok := strings.Cut(w, "@")
		if !ok {
			fmt.Sscan(w, &res.Rev)
			continue
		}
		ev := &doozerpb.Event{Path: strings.TrimLeft(name, "+-")}
		if strings.HasPrefix(name, "-") {
			ev.Kind = doozerpb.Event_DEL
		}
		fmt.Sscan(rev, &ev.Rev)
		res.Events = append(res.Events, ev)
	}
	return res
}

// drain empties the queue and returns it as text: "+/a@6" is a set, "-/b@6" a
// delete, and "=6" a mark. A trailing "…" means that the step continues.
func drain(merger *eventMerger) string {
	var out []string
	for !merger.empty() {
		ev, mark, isMark := merger.pop()
		switch {
		case isMark:
			out = append(out, fmt.Sprintf("=%d", mark))
			continue
		case ev.Del:
			out = append(out, fmt.Sprintf("-%s@%d", ev.Path, ev.Rev))
		default:
			out = append(out, fmt.Sprintf("+%s@%d", ev.Path, ev.Rev))
		}
		if ev.More {
			out[len(out)-1] += "…"
		}
	}
	return strings.Join(out, " ")
}

func requestText(merger *eventMerger, cfg WatchConfig) string {
	req := merger.request("/**", cfg)
	if req.GetSnapshot() {
		return "snapshot"
	}
	return fmt.Sprintf("from %d", req.GetFrom())
}

// Each script is a watch. "connect" starts a stream, followed by the expected
// request. "lost" stops the stream. Other lines are messages, with the expected
// output after "->".
func TestMergerScripts(t *testing.T) {
	snap, plain := WatchConfig{Snapshot: true}, WatchConfig{}
	for _, test := range []struct {
		name   string
		cfg    WatchConfig
		script string
	}{
		{"plain", plain, `
			connect -> from 0
			progress 7 -> =7
			events +/a@8 +/b@8 -/c@9 -> +/a@8… +/b@8 -/c@9
			lost
			connect -> from 10
			progress 9 -> =9
			events +/a@10 -> +/a@10
			progress 12 -> =12
			lost
			connect -> from 13`},
		{"lost before it began", plain, `
			connect -> from 0
			lost
			connect -> from 0
			progress 7 -> =7`},
		{"from", WatchConfig{From: 5}, `
			connect -> from 5
			progress 4 -> =4
			events +/a@5 -> +/a@5
			lost
			connect -> from 6`},
		{"the first mark of a resumed stream says nothing", WatchConfig{From: 5}, `
			connect -> from 5
			progress 20 ->
			events +/a@6 -> +/a@6`},
		{"nothing twice", WatchConfig{From: 5}, `
			connect -> from 5
			events +/a@5 +/a@6 -> +/a@5 +/a@6
			lost
			connect -> from 7
			events +/a@6 +/a@7 -> +/a@7`},
		{"snapshot", snap, `
			connect -> snapshot
			progress 5 ->
			snapshot /a@1 /b@2 -> +/a@1…
			snapshot /c@5 -> +/b@2…
			end 5 -> +/c@5 =5
			events +/d@6 -> +/d@6
			lost
			connect -> from 7`},
		{"empty snapshot", snap, `
			connect -> snapshot
			progress 0 ->
			end 0 -> =0
			lost
			connect -> from 1`},
		{"snapshot starts over", snap, `
			connect -> snapshot
			snapshot /a@1 /b@2 /c@3 -> +/a@1… +/b@2…
			lost
			connect -> snapshot
			snapshot /b@9 /c@3 ->
			snapshot /d@8 ->
			end 10 -> +/c@3… +/d@8… +/b@9… -/a@10 =10`},
		{"snapshot lost before the first file", snap, `
			connect -> snapshot
			snapshot /a@1 ->
			lost
			connect -> snapshot
			snapshot /a@1 /b@2 -> +/a@1…
			end 2 -> +/b@2 =2`},
		{"resync with a snapshot", snap, `
			connect -> snapshot
			snapshot /a@1 /b@2 /c@3 -> +/a@1… +/b@2…
			end 5 -> +/c@3 =5
			events -/a@6 +/e@7 -> -/a@6 +/e@7
			resync 20 ->
			snapshot /a@15 /c@3 /d@12 ->
			end 20 -> +/d@12… +/a@15… -/b@20… -/e@20 =20
			events +/b@21 -> +/b@21`},
		{"a resync is interrupted by another", snap, `
			connect -> snapshot
			snapshot /a@1 /b@2 -> +/a@1…
			end 5 -> +/b@2 =5
			resync 20 ->
			snapshot /a@15 ->
			lost
			connect -> snapshot
			snapshot /a@1 ->
			end 30 -> -/b@30 =30
			resync 31 ->
			snapshot /a@1 ->
			end 31 -> =31`},
		{"resync without a snapshot", WatchConfig{From: 3}, `
			connect -> from 3
			progress 2 -> =2
			events +/a@3 -> +/a@3
			resync 20 ->
			snapshot /a@3 /c@19 /d@12 ->
			end 20 -> +/d@12… +/c@19 =20
			lost
			connect -> from 21`},
		{"restored from a backup", snap, `
			connect -> snapshot
			snapshot /a@1 /b@2 -> +/a@1…
			end 5 -> +/b@2 =5
			restored
			connect -> snapshot
			snapshot /a@1 ->
			end 3 -> +/a@1… -/b@3 =3
			events +/b@4 -> +/b@4`},
		{"restored, without a snapshot", plain, `
			connect -> from 0
			progress 9 -> =9
			restored
			connect -> snapshot
			snapshot /a@1 ->
			end 3 -> +/a@1 =3
			lost
			connect -> from 4`},
	} {
		t.Run(test.name, func(t *testing.T) { runScript(t, test.cfg, test.script) })
	}
}

func runScript(t *testing.T, cfg WatchConfig, script string) {
	merger := newEventMerger(cfg)
	first := false
	for line := range strings.SplitSeq(strings.TrimSpace(script), "\n") {
		line = strings.TrimSpace(line)
		words, want, _ := strings.Cut(line, "->")
		want = strings.TrimSpace(want)
		got := ""
		switch strings.TrimSpace(words) {
		case "connect":
			got = requestText(&merger, cfg)
			first = true
		case "lost":
			merger.abort(noSnapshot)
		case "restored":
			res := scripted(t, "progress 1")
			res.Header.Epoch, res.Header.Rev = 2, 1000
			merger.timeline = 1 << 32
			if e, ok := errors.AsType[*timelineError](merger.handle(res, true)); !ok || e.rev != 1000 {
				t.Fatalf("a new epoch gives %v", e)
			}
			merger.abort(snapshotAll)
			merger.timeline = 1 << 32 // for the next messages of the script
		default:
			if err := merger.handle(scripted(t, words), first); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			got = drain(&merger)
			first = false
		}
		if got != want {
			t.Fatalf("%s: got %s", line, got)
		}
	}
}

// Resynced gets the range of revs that a resync replaces. It is not called for a
// first snapshot that starts over.
func TestResynced(t *testing.T) {
	for _, test := range []struct{ name, messages, want string }{
		{"from", "progress 2, events +/a@3, resync 20, snapshot /a@3 /c@19, end 20", "3 to 20 "},
		{"snapshot", "snapshot /a@1, lost, snapshot /a@1, end 5, events +/a@9, resync 20, end 21", "9 to 21 "},
	} {
		told := ""
		cfg := WatchConfigOf(Resynced(func(from, to int64) { told += fmt.Sprintf("%d to %d ", from, to) }))
		cfg.Snapshot = test.name == "snapshot"
		if !cfg.Snapshot {
			cfg.From = 3
		}
		merger := newEventMerger(cfg)
		for m := range strings.SplitSeq(test.messages, ", ") {
			if m == "lost" {
				merger.abort(noSnapshot)
			} else if err := merger.handle(scripted(t, m), false); err != nil {
				t.Fatalf("%s: %v", m, err)
			}
			drain(&merger)
		}
		if told != test.want {
			t.Errorf("%s: told %q, want %q", test.name, told, test.want)
		}
	}
}

func TestMergerRefusesNonsense(t *testing.T) {
	for _, test := range []struct {
		cfg  WatchConfig
		line string
		want error
	}{
		{WatchConfig{}, "snapshot /a@1", ErrInternal},
		{WatchConfig{}, "end 1", ErrInternal},
		{WatchConfig{Snapshot: true}, "events +/a@1", ErrInternal},
		{WatchConfig{NoResync: true}, "resync 5", ErrTooLate},
	} {
		merger := newEventMerger(test.cfg)
		if err := merger.handle(scripted(t, test.line), true); !errors.Is(err, test.want) {
			t.Errorf("%s: %v", test.line, err)
		}
	}
}
