package agent

import (
	"log/slog"
	"os"
	"path/filepath"

	"github.com/doozer-store/doozer/client/failover"
)

// fullCopy finds out whether a full copy of the master's data is incomplete. Redis
// deletes its own data for such a copy, but keeps its position until the copy is
// complete. Only the loop uses it.
type fullCopy struct {
	dir string
	log *slog.Logger
	// from is the position of Redis at the start of a copy that may be incomplete,
	// or "". It is also in a file, since the agent may be restarted.
	from string
}

// incomplete is called with each INFO. last is the previous INFO of the same
// process, or nil.
func (c *fullCopy) incomplete(in, last info) bool {
	o, at := in.own(), in.position()
	if last == nil && c.from == "" && c.read() == at {
		c.from = at // the agent was restarted
	}
	// A copy can also fail between two checks. If it were complete, Redis would have
	// a new position.
	failed := o.Link == "down" && last != nil && at == last.position() && in.received() > last.received()
	switch {
	case o.Link == "sync" || failed:
		if c.from != at {
			c.write(at)
		}
		c.from = at
	case o.Link == "up", o.Master, at != c.from:
		c.from = ""
	}
	return c.from != ""
}

// received returns the number of bytes that a process has received from masters.
func (in info) received() int64 { return in.int("total_net_repl_input_bytes") }

// position identifies a process and its position in a replication history.
func (in info) position() string {
	return in["run_id"] + " " + in["master_replid"] + ":" + in["master_repl_offset"]
}

// file has the position of the last process that began a full copy.
func (c *fullCopy) file() string { return filepath.Join(c.dir, "copy") }

func (c *fullCopy) read() string {
	text, err := os.ReadFile(c.file())
	if err != nil {
		return ""
	}
	return string(text)
}

func (c *fullCopy) write(text string) {
	if err := writeFile(c.file(), []byte(text)); err != nil {
		c.log.Warn("can't record that a copy is incomplete", "err", err)
	}
}

// cannotLoad explains that the copy of the master's data failed because the master
// has a newer version of Redis than node, which is this node. It returns "" if that
// is not so.
func (s *state) cannotLoad(v *failover.View, node *failover.Node) string {
	m, ok := v.Master()
	if !ok || !s.own.Partial || s.own.Link != "down" || s.own.Source != m.Addr || !node.Older(&m.Node) {
		return ""
	}
	return "its " + node.Redis + " can't load the data of " + m.Name + ", which has " + m.Redis + "; upgrade this server"
}

// version returns the name and version of a server.
func (in info) version() string {
	if v := in["valkey_version"]; v != "" {
		return "Valkey " + v
	}
	return "Redis " + in["redis_version"]
}
