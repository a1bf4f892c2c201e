package datadir

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const three = "a=127.0.0.1:1,b=127.0.0.1:2,c=127.0.0.1:3"

func TestIdentityIsKept(t *testing.T) {
	dir := t.TempDir()
	first, err := OpenIdentity(Flags{DataDir: dir, Name: "b", Cluster: three})
	if err != nil {
		t.Fatal(err)
	}
	if first.ID != 2 || len(first.IncarnationID()) != 16 || !slices.Equal(first.Voters(), []uint64{1, 2, 3}) {
		t.Fatalf("identity %+v, want id 2 of 1, 2, 3", first)
	}
	r, err := OpenRoster(dir, first)
	if err != nil {
		t.Fatal(err)
	}
	if p := r.Peers(); len(p) != 2 || p[1] != "127.0.0.1:1" || p[3] != "127.0.0.1:3" {
		t.Fatalf("peers %v, want a and c", p)
	}
	// The same node starts without flags, and with other addresses.
	for _, cluster := range []string{"", "a=h1:1,b=h2:1,c=h3:1", ""} {
		again, err := OpenIdentity(Flags{DataDir: dir, Cluster: cluster})
		if err != nil {
			t.Fatal(err)
		}
		if again.ID != first.ID || again.Incarnation != first.Incarnation || again.BootstrapID() != first.BootstrapID() {
			t.Fatalf("identity changed: %+v, was %+v", again, first)
		}
	}
	if again, _ := OpenIdentity(Flags{DataDir: dir}); again.Addresses["a"] != "h1:1" {
		t.Errorf("the latest address was not saved: %v", again.Addresses)
	}
}

func TestIdentityRefusals(t *testing.T) {
	edit := func(t *testing.T, dir, from, to string) {
		t.Helper()
		path := filepath.Join(dir, IdentityFile)
		b, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(b), from) {
			t.Fatalf("identity.json lacks %q: %s, %v", from, b, err)
		}
		b = b[:len(b)-checksumLineSize] // as earlier versions write it
		if err := os.WriteFile(path, []byte(strings.Replace(string(b), from, to, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name   string
		change func(t *testing.T, dir string, cfg *Flags)
		want   string
	}{
		{"another node", func(_ *testing.T, _ string, c *Flags) { c.Name = "c" }, "belongs to node b, not to c: no node has served"},
		{"another node, with a log", func(t *testing.T, dir string, c *Flags) {
			if err := os.CopyFS(dir, fstest.MapFS{LogDir + "/1.wal": {}}); err != nil {
				t.Fatal(err)
			}
			c.Name = "c"
		}, "start it with --name b"},
		{"another node, which has joined", func(t *testing.T, dir string, c *Flags) {
			const random = "00112233445566778899aabbccddeeff"
			id := Identity{Format: IdentityFormat, Name: "d", ID: 4, First: []uint64{1}, Bootstrap: random, Incarnation: random}
			if err := id.Save(dir); err != nil {
				t.Fatal(err)
			}
			c.Name = "b"
		}, "start it with --name d"},
		{"another cluster", func(_ *testing.T, _ string, c *Flags) { c.Cluster = "b=h:1,x=h:2,y=h:3" }, "belongs to a cluster of a, b, c, but --cluster names b, x, y: no node has served"},
		{"a longer list", func(t *testing.T, dir string, c *Flags) {
			edit(t, dir, `"Ready": false`, `"Ready": true`)
			c.Cluster = three + ",d=h:4,e=h:5"
		}, "to add nodes, keep --cluster and start them with --join"},
		{"a directory restored for another node", func(t *testing.T, dir string, c *Flags) {
			edit(t, dir, `"Ready"`, `"Bootstrap": "00112233445566778899aabbccddeeff", "Ready"`)
			c.Name = "c"
		}, "restore the backup again with --name c"},
		{"newer format", func(t *testing.T, dir string, _ *Flags) { edit(t, dir, `"Format": 1`, `"Format": 3`) }, "use a newer doozerd"},
		{"not JSON", func(t *testing.T, dir string, _ *Flags) { edit(t, dir, "{", "[") }, "is damaged"},
		{"id of another", func(t *testing.T, dir string, _ *Flags) { edit(t, dir, `"ID": 2`, `"ID": 3`) }, "contradict each other"},
		{"id of nobody", func(t *testing.T, dir string, _ *Flags) { edit(t, dir, `"ID": 2`, `"ID": 9`) }, "contradict each other"},
		{"state lost", func(t *testing.T, dir string, _ *Flags) { edit(t, dir, `"Ready": false`, `"Ready": true`) }, "is missing"},
		{"log lost", func(t *testing.T, dir string, _ *Flags) {
			edit(t, dir, `"Ready": false`, `"Ready": true`)
			for _, f := range []string{"log/next.tmp", "state.db"} {
				path := filepath.Join(dir, f)
				if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
					t.Fatal(err)
				}
			}
		}, "has no segments"},
		{"members out of order", func(t *testing.T, dir string, _ *Flags) { edit(t, dir, "\"a\",\n", "\"z\",\n") }, "contradict each other"},
		{"identity lost", func(t *testing.T, dir string, _ *Flags) {
			if err := os.Remove(filepath.Join(dir, IdentityFile)); err != nil {
				t.Fatal(err)
			}
			if err := os.CopyFS(dir, fstest.MapFS{LogDir + "/1.wal": {}}); err != nil {
				t.Fatal(err)
			}
		}, "has log but no identity.json"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			if _, err := OpenIdentity(Flags{DataDir: dir, Name: "b", Cluster: three}); err != nil {
				t.Fatal(err)
			}
			cfg := Flags{DataDir: dir}
			c.change(t, dir, &cfg)
			if id, err := OpenIdentity(cfg); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got %+v, %v; want an error with %q", id, err, c.want)
			}
		})
	}
}

func TestIdentityOfANewNode(t *testing.T) {
	for _, c := range []struct {
		cfg  Flags
		id   uint64
		name string
		want string
	}{
		{cfg: Flags{}, id: 1, name: "doozer"},
		{cfg: Flags{Name: "x"}, id: 1, name: "x"},
		{cfg: Flags{Name: "c", Cluster: three}, id: 3, name: "c"},
		{cfg: Flags{Cluster: three}, want: "--name is missing"},
		{cfg: Flags{Name: "d", Cluster: three}, want: "lacks this node's own name"},
		{cfg: Flags{Name: "a", Cluster: "a=h:1,b=h:2"}, want: "1, 3 or 5"},
	} {
		c.cfg.DataDir = t.TempDir()
		id, err := OpenIdentity(c.cfg)
		switch {
		case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%+v: %v, want an error with %q", c.cfg, err, c.want)
		case c.want == "" && (err != nil || id.ID != c.id || id.Name != c.name):
			t.Errorf("%+v: %+v, %v; want id %d", c.cfg, id, err, c.id)
		}
	}
}

func TestBootstrapIDIsOfTheNames(t *testing.T) {
	id := func(members ...string) [16]byte { return (&Identity{Members: members}).BootstrapID() }
	if got := id("a", "b", "c"); got != id("a", "b", "c") {
		t.Errorf("the id differs for the same names: %x", got)
	}
	if id("a", "b", "c") == id("a", "b", "d") || id("ab", "c", "d") == id("a", "bc", "d") {
		t.Error("the id is the same for other names")
	}
}

func FuzzIdentity(f *testing.F) {
	dir := f.TempDir()
	if _, err := OpenIdentity(Flags{DataDir: dir, Name: "b", Cluster: three}); err != nil {
		f.Fatal(err)
	}
	data, err := os.ReadFile(filepath.Join(dir, IdentityFile))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	f.Add(data[:len(data)/2])
	f.Add([]byte("null"))
	f.Add([]byte(`{"Format":1,"ID":18446744073709551615,"Members":null}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		id, err := decodeIdentity("dir", data)
		if err != nil {
			return
		}
		if len(id.IncarnationID()) != 16 || len(id.Voters()) == 0 || id.Joined() == slices.Contains(id.Voters(), id.ID) {
			t.Fatalf("accepted an invalid identity: %+v", id)
		}
		again, err := json.Marshal(id)
		if err != nil {
			t.Fatal(err)
		}
		if same, err := decodeIdentity("dir", again); err != nil || same.BootstrapID() != id.BootstrapID() || same.ID != id.ID {
			t.Fatalf("%+v is read back as %+v, %v", id, same, err)
		}
	})
}
