package membership

import (
	"bytes"
	"strings"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

// TestSameCluster checks that a node accepts addresses only from members of the
// same cluster.
func TestSameCluster(t *testing.T) {
	withMember(t, func(t *testing.T, m *Member) {
		cluster := [16]byte{1}
		bootstrap := m.id.BootstrapID()
		b := bytes.Repeat([]byte{2}, 16)
		m.apply(&store.Command{Kind: store.Configure, Config: &store.Config{ClusterID: cluster, Epoch: 1}})
		m.write(ctl.Path(2, "incarnation"), hexOf(b))
		for _, row := range []struct {
			name   string
			change func(r *doozerpb.WhoResponse)
			want   string // part of the error; "" for none
		}{
			{"b", func(*doozerpb.WhoResponse) {}, ""},
			{"b, which does not know the cluster's id", func(r *doozerpb.WhoResponse) { r.Header.ClusterId = nil }, ""},
			{"a node that this one has never met", func(r *doozerpb.WhoResponse) { r.Header.Node = 4 }, ""},
			{"a node that joins", func(r *doozerpb.WhoResponse) { r.BootstrapId = nil }, "about to join"},
			{"other members", func(r *doozerpb.WhoResponse) { r.BootstrapId = make([]byte, 16) }, "cluster with other members"},
			{"another cluster of the same names", func(r *doozerpb.WhoResponse) { r.Header.ClusterId = make([]byte, 16) }, "belongs to cluster 00"},
			{"b without its data", func(r *doozerpb.WhoResponse) {
				r.Incarnation = make([]byte, 16)
				r.Header.ClusterId = nil
			}, "has another data directory than node b had before"},
		} {
			r := &doozerpb.WhoResponse{Header: &doozerpb.Header{Node: 2, ClusterId: cluster[:]}, BootstrapId: bootstrap[:], Incarnation: b}
			row.change(r)
			if err := m.sameCluster(r); row.want == "" != (err == nil) || err != nil && !strings.Contains(err.Error(), row.want) {
				t.Errorf("%s: %v, want %q", row.name, err, row.want)
			}
		}
	})
}
