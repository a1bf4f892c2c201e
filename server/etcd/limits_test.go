package etcd

import "testing"

func TestUsage(t *testing.T) {
	u := newIdentityUsage(4)
	u.add("ann", 2)
	if u.hasRoom("ann") || !u.hasRoom("bob") {
		t.Error("an identity must get half, and no more")
	}
	u.add("", 2)
	if u.hasRoom("bob") || u.hasRoom("") {
		t.Error("the limit is exceeded")
	}
	u.add("ann", -2)
	if !u.hasRoom("ann") || !u.hasRoom("") || len(u.of) != 1 {
		t.Errorf("after a release: %+v", u)
	}
}
