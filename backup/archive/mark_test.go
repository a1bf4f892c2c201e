package archive

import (
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	doozerpb "github.com/doozer-store/doozer/proto"
)

func TestMedianClock(t *testing.T) {
	at := func(cluster string, seconds int64) client.NodeStatus {
		return client.NodeStatus{ClusterID: []byte(cluster), Clock: time.Unix(seconds, 0)}
	}
	old := client.NodeStatus{ClusterID: []byte("c")} // does not report its clock
	for _, tt := range []struct {
		nodes []client.NodeStatus
		want  time.Time
	}{
		{nil, time.Time{}},
		{[]client.NodeStatus{old, at("other", 5)}, time.Time{}},
		{[]client.NodeStatus{at("c", 5), old}, time.Unix(5, 0)},
		{[]client.NodeStatus{at("c", 9000), at("c", 5)}, time.Unix(5, 0)},
		{[]client.NodeStatus{at("c", 9000), at("c", 7), at("c", 5)}, time.Unix(7, 0)},
	} {
		if got := medianClock(tt.nodes, []byte("c")); !got.Equal(tt.want) {
			t.Errorf("%v: %v, want %v", tt.nodes, got, tt.want)
		}
	}
}

// TestWrongTimes restores from an archive in which the changes from rev 13 on have
// a time in the future. A rev works, but a time does not.
func TestWrongTimes(t *testing.T) {
	dir := t.TempDir()
	w, err := newWriter(dir+"/a"+changesSuffix, Header{Cluster: "c", From: 11})
	if err != nil {
		t.Fatal(err)
	}
	defer w.close()
	future := time.Now().Add(time.Hour)
	for rev := int64(11); rev <= 14; rev++ {
		e := event(rev, "/a")
		if rev >= 13 {
			e.Time = future.UnixNano()
		}
		if err := w.append(rev, []*doozerpb.Event{e}); err != nil {
			t.Fatal(err)
		}
	}
	d := open(t, dir, 10)
	late := backups(16)[0]
	late.Oldest = 15
	late.Time = future
	late.Taken = time.Now()
	d.Backups = append(d.Backups, late)
	for _, tt := range []struct {
		to      Target
		revs    int
		problem string
	}{
		{Target{Rev: 12}, 2, ""},
		{Target{Rev: 14}, 4, ""},
		{Target{Rev: 15}, 0, ""}, // in the history of the second backup
		{Target{Time: time.Unix(11, 0)}, 1, ""},
		{Target{Time: time.Unix(12, 0)}, 2, "rev 13 has the time "},
		{Target{Time: time.Now()}, 2, "rev 13 has the time "},
	} {
		revs := 0
		p, err := d.Plan(tt.to)
		if err == nil {
			for _, changeErr := range p.Changes() {
				if err = changeErr; err == nil {
					revs++
				}
			}
		}
		if revs != tt.revs || (err != nil) != (tt.problem != "") || err != nil && !strings.Contains(err.Error(), tt.problem) {
			t.Errorf("%s: %d revs, %v; want %d, %q", tt.to, revs, err, tt.revs, tt.problem)
		}
	}
	d.Backups = d.Backups[1:]
	if _, err := d.Plan(Target{Time: time.Now()}); err == nil || !strings.Contains(err.Error(), "rev 16 has the time ") {
		t.Errorf("only the second backup: %v", err)
	}
}
