package check

import (
	"testing"
)

func withID(id string, e Event) Event { e.ID = id; return e }

// sampleLog has a transaction at rev 3, a deletion at rev 4, and creates the
// deleted file again at rev 5.
var sampleLog = []Event{
	withID("1", set("/h/a", "a1", 1)),
	withID("2", set("/h/b", "b2", 2)),
	withID("3", set("/h/a", "a3", 3)),
	withID("3", set("/h/c", "c3", 3)),
	withID("4", Event{Path: "/h/b", Rev: 4, Del: true}),
	withID("5", set("/h/b", "b5", 5)),
}

func changeLog(t *testing.T, log []Event) *ChangeLog {
	t.Helper()
	l, err := NewChangeLog(log)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestMerge(t *testing.T) {
	other := append([]Event{}, sampleLog...)
	other[4] = withID("9", set("/h/b", "b9", 4))
	for name, c := range map[string]struct {
		segments []WatchSegment
		holes    int
		want     string
	}{
		"one":                       {[]WatchSegment{{"x", sampleLog}}, 0, ""},
		"two that overlap":          {[]WatchSegment{{"x", sampleLog[:4]}, {"y", sampleLog[1:]}}, 0, ""},
		"rev 2 was not seen":        {[]WatchSegment{{"x", sampleLog[:1]}, {"y", sampleLog[2:]}}, 1, ""},
		"canary: a rev left out":    {[]WatchSegment{{"x", append(sampleLog[:1:1], sampleLog[2:]...)}, {"y", sampleLog}}, 0, "rev 3 right after 1"},
		"canary: two histories":     {[]WatchSegment{{"x", sampleLog}, {"y", other}}, 0, "two histories: rev 4"},
		"canary: half of a rev":     {[]WatchSegment{{"x", sampleLog}, {"y", append(sampleLog[:3:3], sampleLog[4:]...)}}, 0, "two histories: rev 3"},
		"canary: a rev goes back":   {[]WatchSegment{{"x", append(sampleLog[:5:5], sampleLog[1])}}, 0, "rev 2 right after 4"},
		"canary: a rev given twice": {[]WatchSegment{{"x", append(sampleLog[:5:5], sampleLog[4])}}, 0, "two changes at rev 4 of /h/b"},
	} {
		t.Run(name, func(t *testing.T) {
			log, holes, err := Merge(c.segments, "/s/*", nil, 0)
			must(t, err, c.want)
			if len(holes) != c.holes {
				t.Errorf("holes %v", holes)
			}
			if c.want == "" && c.holes == 0 && len(log.Log()) != len(sampleLog) {
				t.Errorf("%d of %d changes", len(log.Log()), len(sampleLog))
			}
		})
	}
}

func TestChangeLogAt(t *testing.T) {
	l := changeLog(t, sampleLog)
	for _, c := range []struct {
		path           string
		rev, is, after int64
	}{
		{"/h/a", 0, 0, 1}, {"/h/a", 1, 1, 3}, {"/h/a", 2, 1, 3}, {"/h/a", 9, 3, 0},
		{"/h/b", 1, 0, 2}, {"/h/b", 3, 2, 4}, {"/h/b", 4, 0, 5}, {"/h/b", 5, 5, 0}, {"/h/x", 5, 0, 0},
	} {
		e, next, ok := l.At(c.path, c.rev)
		if e.Rev != c.is || next != c.after || ok != (c.is != 0) {
			t.Errorf("%s at %d: rev %d, next %d, %v; want %d, %d", c.path, c.rev, e.Rev, next, ok, c.is, c.after)
		}
	}
	must(t, l.SameFiles("it", "/h/*", 3, []Event{sampleLog[2], sampleLog[1], sampleLog[3]}), "")
	must(t, l.SameFiles("it", "/h/*", 3, []Event{sampleLog[2], sampleLog[3]}), "it at rev 3 lacks rev 2")
	must(t, l.SameFiles("it", "/h/*", 3, []Event{sampleLog[2], sampleLog[1], sampleLog[3], sampleLog[3]}), "it has /h/c twice")
	must(t, l.SameHistory("it", sampleLog[2:], 5), "")
	must(t, l.SameHistory("it", sampleLog[2:5], 5), `it has no rev 5`)
	must(t, l.SameHistory("it", append(sampleLog[2:5:5], withID("x", sampleLog[5])), 5), "it has rev 5")
}

// during returns o with the given call and return times.
func during(o Op, call, ret int) Op {
	w := write(o.Path, o.Value, o.Rev, o.Outcome, call, ret)
	o.Call, o.Return = w.Call, w.Return
	return o
}

func get(path string, rev int64, call, ret int) Op {
	return during(Op{Client: 9, Kind: Read, Path: path, Rev: rev}, call, ret)
}

func TestSerial(t *testing.T) {
	l := changeLog(t, sampleLog)
	w := func(id, path string, rev int64, out Outcome, call, ret int) Op {
		return during(Op{Kind: Write, ID: id, Path: path, Rev: rev, Outcome: out}, call, ret)
	}
	list := func(call, ret int, files ...Event) Op {
		return during(Op{Kind: List, Path: "/h/*", Files: files}, call, ret)
	}
	txn := func(rev int64, index int, call, ret int, parts ...Part) Op {
		return during(Op{Kind: Txn, Outcome: Mismatch, Rev: rev, Index: index, Parts: parts}, call, ret)
	}
	const stale = "stale or impossible"
	for name, c := range map[string]struct {
		ops  []Op
		want string
	}{
		"good": {[]Op{
			w("1", "/h/a", 1, OK, 0, 1),
			get("/h/a", 1, 2, 3),
			w("2", "/h/b", 2, OK, 2, 9),
			get("/h/a", 3, 10, 11),
		}, ""},
		"concurrent with its write":        {[]Op{w("2", "/h/b", 2, OK, 0, 9), get("/h/b", 2, 1, 2), get("/h/b", 0, 0, 1)}, ""},
		"missing again after the deletion": {[]Op{get("/h/b", 2, 0, 1), get("/h/b", 0, 2, 3), get("/h/b", 5, 4, 5)}, ""},
		"unknown write, seen late":         {[]Op{w("5", "/h/b", 0, Unknown, 0, 1), get("/h/a", 3, 2, 3), get("/h/b", 2, 4, 5), get("/h/b", 5, 6, 7)}, ""},
		"unknown write, never seen":        {[]Op{w("77", "/h/b", 0, Unknown, 0, 1), get("/h/b", 2, 4, 5)}, ""},
		"list of one rev": {[]Op{
			get("/h/b", 0, 0, 1),
			list(2, 3, sampleLog[2], sampleLog[3]),
			list(4, 5, sampleLog[2], sampleLog[5], sampleLog[3]),
		}, ""},
		"transaction rejected":                  {[]Op{txn(3, 1, 0, 1, Part{Path: "/h/b", If: 2}, Part{Path: "/h/a", If: 1})}, ""},
		"canary: stale read":                    {[]Op{w("5", "/h/b", 5, OK, 0, 1), get("/h/b", 2, 2, 3)}, stale},
		"canary: stale read of another path":    {[]Op{get("/h/c", 3, 0, 1), get("/h/a", 1, 2, 3)}, stale},
		"canary: stale list":                    {[]Op{get("/h/b", 5, 0, 1), list(2, 3, sampleLog[2], sampleLog[3])}, stale},
		"canary: list that fits no rev":         {[]Op{list(2, 3, sampleLog[0], sampleLog[3])}, "impossible"},
		"canary: write before its call":         {[]Op{get("/h/b", 5, 0, 1), w("2", "/h/b", 2, OK, 2, 3)}, stale},
		"canary: unknown write before its call": {[]Op{get("/h/b", 5, 0, 1), w("2", "/h/b", 0, Unknown, 2, 3)}, "before its call"},
		"canary: revs against time":             {[]Op{w("4", "/h/b", 4, OK, 0, 1), w("3", "/h/a", 3, OK, 2, 3)}, stale},
		"canary: mismatch with an old state": {[]Op{
			get("/h/b", 5, 0, 1),
			during(Op{Kind: CAS, Path: "/h/b", If: 1, Rev: 2, Outcome: Mismatch}, 2, 3),
		}, stale},
		"canary: mismatch with a state that never existed": {[]Op{
			txn(3, 1, 0, 1, Part{Path: "/h/c", Missing: true}, Part{Path: "/h/a", If: 1})}, "impossible"},
	} {
		t.Run(name, func(t *testing.T) { must(t, Serializable(c.ops, l), c.want) })
	}
}

func TestApplied(t *testing.T) {
	move := Op{Kind: Txn, ID: "3", Rev: 3, Parts: []Part{{Path: "/h/a", If: 1, Set: true, Value: "a3"}, {Path: "/h/c", Missing: true, Set: true, Value: "c3"}}}
	good := []Op{
		{Kind: Write, ID: "1", Path: "/h/a", Value: "a1", Rev: 1},
		{Kind: CAS, ID: "2", Path: "/h/b", Value: "b2", Rev: 2},
		move,
		{Kind: Del, ID: "4", Path: "/h/b", Outcome: Unknown},
		{Kind: Write, ID: "5", Path: "/h/b", Value: "b5", Rev: 5},
		{Kind: Write, ID: "6", Path: "/h/b", Value: "b6", Outcome: Unknown},
		{Kind: Write, ID: "7", Path: "/h/b", Value: "b7", Outcome: Failed},
	}
	with := func(i int, fn func(o *Op)) []Op {
		ops := append([]Op{}, good...)
		ops[i].Parts = append([]Part{}, ops[i].Parts...)
		fn(&ops[i])
		return ops
	}
	for name, c := range map[string]struct {
		ops  []Op
		log  []Event
		want string
	}{
		"good":                         {good, sampleLog, ""},
		"canary: lost":                 {append(good, Op{Kind: Del, ID: "8", Path: "/h/a", Rev: 6}), sampleLog, "lost"},
		"canary: twice":                {good, append(sampleLog, withID("5", set("/h/b", "b5", 6))), "applied twice"},
		"canary: deleted twice":        {good, append(sampleLog, withID("4", Event{Path: "/h/b", Rev: 6, Del: true})), "applied twice"},
		"canary: other rev":            {with(0, func(o *Op) { o.Rev = 2 }), sampleLog, "applied at another rev"},
		"canary: rejected but applied": {with(4, func(o *Op) { o.Outcome = Failed }), sampleLog, "rejected but applied"},
		"canary: mismatched, applied":  {with(1, func(o *Op) { o.Outcome = Mismatch }), sampleLog, "rejected but applied"},
		"canary: other value":          {with(0, func(o *Op) { o.Value = "x" }), sampleLog, "incomplete or wrong"},
		"canary: half a transaction": {with(2, func(o *Op) {
			o.Parts = append(o.Parts, Part{Path: "/h/d", Set: true, Value: "d"})
		}), sampleLog, "incomplete or wrong"},
		"canary: more than was requested":    {with(2, func(o *Op) { o.Parts = o.Parts[:1] }), sampleLog, "incomplete or wrong"},
		"canary: condition had failed":       {with(2, func(o *Op) { o.Parts[0].Missing = true }), sampleLog, "its condition did not hold"},
		"canary: create of an existing file": {with(4, func(o *Op) { o.Kind, o.If = CAS, 2 }), sampleLog, "its condition did not hold"},
		"canary: from nowhere":               {good[:4], sampleLog, "no caller wrote rev 5"},
	} {
		t.Run(name, func(t *testing.T) { must(t, ExactlyOnce(c.ops, changeLog(t, c.log), "/h"), c.want) })
	}
}

func TestAnswers(t *testing.T) {
	l := changeLog(t, sampleLog)
	for name, c := range map[string]struct {
		op   Op
		want string
	}{
		"local":                      {Op{Kind: Local, Path: "/h/a", Value: "a1", Rev: 1}, ""},
		"missing":                    {Op{Kind: Local, Path: "/h/zz"}, ""},
		"past":                       {Op{Kind: List, Path: "/h/*", At: 4, Files: []Event{sampleLog[2], sampleLog[3]}}, ""},
		"too late":                   {Op{Kind: List, Path: "/h/*", At: 2, Rev: 3, Outcome: TooLate}, ""},
		"mismatch":                   {Op{Kind: CAS, Path: "/h/a", If: 1, Rev: 3, Outcome: Mismatch}, ""},
		"canary: uncommitted":        {Op{Kind: Local, Path: "/h/a", Value: "a2", Rev: 2}, "read a file that was never written"},
		"canary: other value":        {Op{Kind: Read, Path: "/h/a", Value: "a2", Rev: 1}, "read a file that was never written"},
		"canary: past lacks one":     {Op{Kind: List, Path: "/h/*", At: 3, Files: []Event{sampleLog[2], sampleLog[3]}}, "a list at rev 3 lacks rev 2"},
		"canary: past from later":    {Op{Kind: List, Path: "/h/*", At: 1, Files: []Event{sampleLog[2]}}, "a list at rev 1"},
		"canary: list out of order":  {Op{Kind: List, Path: "/h/*", At: 4, Files: []Event{sampleLog[3], sampleLog[2]}}, "not in order"},
		"canary: not too late":       {Op{Kind: List, Path: "/h/*", At: 3, Rev: 3, Outcome: TooLate}, "not too late"},
		"canary: history too short":  {Op{Kind: List, Path: "/h/*", At: 3, Rev: 4, Outcome: TooLate}, "not too late"},
		"canary: condition held":     {Op{Kind: CAS, Path: "/h/a", If: 3, Rev: 3, Outcome: Mismatch}, "mismatch although"},
		"canary: file was missing":   {Op{Kind: CAS, Path: "/h/a", Rev: 0, Outcome: Mismatch}, "mismatch although"},
		"canary: could be deleted":   {Op{Kind: Del, Path: "/h/a", Rev: 3, Outcome: Mismatch}, "mismatch although"},
		"canary: transaction's held": {Op{Kind: Txn, Rev: 3, Outcome: Mismatch, Parts: []Part{{Path: "/h/a", If: 3}}}, "mismatch although"},
	} {
		t.Run(name, func(t *testing.T) { must(t, Answers([]Op{c.op}, l, 3), c.want) })
	}
}

// TestTwins compares Linearizable and Serializable, which share little code, on the same
// random histories of one path. Serializable must reject every history that Linearizable
// rejects.
func TestTwins(t *testing.T) {
	refused := 0
	for seed := range int64(40) {
		ops := history(seed, seed%2 == 1)
		var log []Event
		for i := range ops {
			o := &ops[i]
			o.ID = o.Value
			if o.Writes() && (o.Outcome == OK || o.Outcome == Unknown) {
				log = append(log, Event{Path: "/a", Value: o.Value, ID: o.ID, Rev: int64(len(log) + 1)})
			}
		}
		one := Linearizable(ops, 0x7fffffffff) != nil
		two := Serializable(ops, changeLog(t, log)) != nil
		if one && !two {
			t.Errorf("seed %d: Linearizable rejects it, Serializable does not", seed)
		}
		if seed%2 == 0 && two {
			t.Errorf("seed %d: a valid history was rejected: %v", seed, Serializable(ops, changeLog(t, log)))
		}
		if one {
			refused++
		}
	}
	if refused < 15 {
		t.Errorf("only %d of 20 invalid histories were rejected", refused)
	}
}
