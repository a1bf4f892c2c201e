package boot

import (
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
)

func TestPrepare(t *testing.T) {
	for _, c := range []struct {
		change func(*Config)
		want   string // part of the error; "" for none
	}{
		{func(*Config) {}, ""},
		{func(c *Config) { c.DataDir = "" }, "--data-dir is missing"},
		{func(c *Config) { c.Name = "a b" }, "--name"},
		{func(c *Config) { c.Listen = "8046" }, "--listen"},
		{func(c *Config) { c.Listen = "h:99999" }, "--listen"},
		{func(c *Config) { c.Listen = ":8046" }, "add --advertise"},
		{func(c *Config) { c.Listen = "0.0.0.0:8046" }, "add --advertise"},
		{func(c *Config) { c.Listen, c.Advertise = ":8046", "h:8046" }, ""},
		{func(c *Config) { c.Advertise = ":8046" }, "--advertise"},
		{func(c *Config) { c.PeerListen = "x" }, "--peer-listen"},
		{func(c *Config) { c.PeerAdvertise = "0.0.0.0:1" }, "--peer-advertise"},
		{func(c *Config) { c.Join = "h:99999" }, "--join"},
		{func(c *Config) { c.Web = "true" }, "--web"},
		{func(c *Config) { c.Web = "false" }, ""},
		{func(c *Config) { c.History = -1 }, "--history"},
		{func(c *Config) { c.History = maxHistory + 1 }, "--history"},
		{func(c *Config) { c.Volatile = []string{"/a/*", "/b//c"} }, "--volatile /a/*,/b//c: "},
		{func(c *Config) { c.Volatile = []string{"none"} }, ""},
		{func(c *Config) { c.MaxValue = -1 }, "--max-value"},
		{func(c *Config) { c.MaxValue = 2 << 20 }, "--max-value"},
		{func(c *Config) { c.CheckpointBytes = 1 }, "--checkpoint-bytes"},
		{func(c *Config) { c.Heartbeat = time.Millisecond }, "--heartbeat"},
		{func(c *Config) { c.Heartbeat = time.Second }, "--election-timeout"},
	} {
		cfg := Config{DataDir: "d"}
		c.change(&cfg)
		err := cfg.prepare()
		switch {
		case c.want == "" && err != nil:
			t.Errorf("%+v: %v", cfg, err)
		case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%+v: error %v, want one with %q", cfg, err, c.want)
		case err != nil && strings.Contains(err.Error(), "\n"):
			t.Errorf("error with several lines: %q", err)
		}
	}
}

// Heartbeats and keep-alives must not fill the history, but etcd's keys need theirs.
func TestVolatile(t *testing.T) {
	const leases = etcdfile.LeaseDir + "*"
	for _, c := range []struct{ etcd, flag, want string }{
		{"", "", DefaultVolatile},
		{"", "/etcd/**", "/etcd/**"},
		{"127.0.0.1:2379", "", DefaultVolatile + "\n" + leases},
		{"127.0.0.1:2379", "/etcd/** /a/*", "/a/*\n" + leases},
	} {
		cfg := Config{DataDir: "d", Etcd: c.etcd, Volatile: strings.Fields(c.flag)}
		if err := cfg.prepare(); err != nil {
			t.Fatal(err)
		}
		if got := cfg.volatile(); got != c.want {
			t.Errorf("--etcd %q --volatile %q: got %q, want %q", c.etcd, c.flag, got, c.want)
		}
	}
}
