package narrowkeys

import (
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/format/livestate"
)

// sample is a file of live state. Its words in capitals are replaced before it is written.
type sample struct{ path, value string }

var (
	plainSession = sample{"/session/ID", `{"v":1,"ttl_ms":TTL,"beat":1,"mark":"m","who":"TEXT","host":"TEXT"}`}
	webSession   = sample{"/session/ID", `{"v":1,"ttl_ms":TTL,"beat":1,"by":"WHO","epoch":1,"instances":["PATH","/service/theirs/ID-1"]}`}
	entry        = sample{"/lock/NAME/e/ID-1", `{"v":1,"nonce":"n","why":"TEXT"}`}
	instance     = sample{"/service/NAME/ID-1", `{"v":1,"addr":"TEXT:80","meta":{"zone":"TEXT"}}`}
	redisNode    = sample{"/redis/NAME/node/ID", `{"v":1,"addr":"TEXT:6379","session":"ID"}`}
)

// samples has a row for each shape of package livestate.
var samples = []sample{
	plainSession,
	webSession,
	entry,
	{"/lock/NAME/conf", `{"v":1,"mode":"mutex","limit":NUMBER}`},
	{"/lock/NAME/val", `{"v":1,"term":NUMBER,"value":"TEXT"}`},
	{"/lock/NAME/run/val/1", `{"v":1,"state":"running","entry":"PATH","host":"TEXT"}`},
	instance,
	{"/barrier/NAME/ID-1", `{"v":1,"count":NUMBER}`},
	{"/flag-seen/NAME/ID-1", `{"v":1,"who":"TEXT","rev":NUMBER}`},
	{"/queue/NAME/ready/ID", `{"v":1,"tries":NUMBER,"ttr_ms":TTL}` + "\nPATH"},
	{"/queue/NAME/buried/ID", `{"v":1,"tries":NUMBER,"ttr_ms":TTL,"reason":"TEXT"}` + "\nPATH"},
	{"/once/NAME", `{"v":1,"due":null,"running":"TEXT","session":"ID"}`},
	{"/sequence/NAME", `NUMBER`},
	{"/redis/NAME/master", `{"v":1,"state":"running","epoch":NUMBER,"node":"PATH","addr":"TEXT","session":"ID","start_offset":0}`},
	{"/redis/NAME/cmd", `{"v":1,"verb":"switch","epoch":NUMBER,"session":"ID"}`},
	redisNode,
	{"/redis/NAME/stat/ID", `{"v":1,"role":"TEXT","offset":NUMBER,"session":"ID"}`},
	{"/redis/NAME/held/ID", `{"v":1,"replid":"TEXT","offset":NUMBER}`},
	{"/redis/NAME/spare/conf", ` `},
	{"/redis/NAME/bid/1/ID", `{"v":1,"session":"ID","offset":NUMBER}`},
	{"/redis/NAME/hist/1", `{"v":1,"epoch":NUMBER,"why":"TEXT"}`},
	{"/etcd-state/lease/NUMBER", `TTL WHO`},
	{"/etcd-state/leased/NUMBER/ID", `/theirs/key`},
	{"/etcd-state/compacted", `NUMBER`},
}

// fill replaces words by the given pairs, and the others by ordinary values.
func (s sample) fill(pairs ...string) sample {
	defaults := []string{"NAME", "mine", "ID", machineID, "TTL", "15000", "NUMBER", "1", "WHO", victim, "PATH", "/a", "TEXT", "a"}
	r := strings.NewReplacer(slices.Concat(pairs, defaults)...)
	return sample{r.Replace(s.path), r.Replace(s.value)}
}

func TestSamplesCoverLiveState(t *testing.T) {
	// Only its message marks a key with a lease. useEtcd forges that.
	covered := map[livestate.Kind]bool{livestate.LeasedKeys: true}
	for _, shape := range livestate.Shapes() {
		covered[shape.Kind] = true
		fits := func(s sample) bool {
			s = s.fill()
			return shape.Path.MatchString(s.path) && livestate.KindOf(s.path, []byte(s.value)) == shape.Kind
		}
		if !slices.ContainsFunc(samples, fits) {
			t.Errorf("samples has no row for the %v at %s", shape.Kind, shape.Path)
		}
	}
	for kind := livestate.None + 1; exists(kind); kind++ {
		if !covered[kind] {
			t.Errorf("the keys don't forge %v", kind)
		}
	}
}

// exists reports whether a kind has a name.
func exists(kind livestate.Kind) (ok bool) {
	defer func() { _ = recover() }()
	return kind.String() != ""
}
