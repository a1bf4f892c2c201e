package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestRedisConf checks that the settings are those that Redis would use.
func TestRedisConf(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"fence.conf": "replicaof 127.0.0.1 0\n", "other.conf": "SLAVEOF 10.0.0.9 '6379'\nmin-slaves-to-write 2\n",
		"loop.conf": "include loop.conf\n", "data/here.conf": "replicaof no one\n", "d/1.conf": "replicaof a 1\n", "d/2.conf": "replicaof b 2\n",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct{ text, source, in, minReplicas, err string }{
		{text: "port 1\n", in: "redis.conf"},
		{text: "# replicaof x 1\n  ReplicaOf \"127.0.0.1\" 0\n", source: "127.0.0.1 0", in: "redis.conf"},
		{text: "replicaof 127.0.0.1 0\ninclude other.conf\n", source: "10.0.0.9 6379", in: "other.conf", minReplicas: "2"},
		{text: "include " + dir + "/other.conf\nmin-replicas-to-write 0\nreplicaof 127.0.0.1 0", source: "127.0.0.1 0", in: "redis.conf", minReplicas: "0"},
		{text: "include \"fence.conf\"\n", source: "127.0.0.1 0", in: "fence.conf"},
		{text: "replicaof 127.0.0.1 0\ndir data\ninclude here.conf\n", in: "data/here.conf"},
		{text: "include d/*.conf\n", source: "b 2", in: "d/2.conf"},
		{text: "replicaof 127.0.0.1 0\ninclude none.conf\n", source: "127.0.0.1 0", in: "redis.conf", err: "none.conf"},
		{text: "include loop.conf\n", in: "redis.conf", err: "too many included files"},
	} {
		path := filepath.Join(dir, "redis.conf")
		if err := os.WriteFile(path, []byte(tt.text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := readRedisConf(path)
		if (err != nil) != (tt.err != "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%q: %v", tt.text, err)
		}
		if c.source != tt.source || c.sourceFile != filepath.Join(dir, tt.in) || c.minReplicas != tt.minReplicas {
			t.Errorf("%q: %+v", tt.text, c)
		}
	}
}
