package agent

import (
	"log/slog"
	"os"

	"github.com/doozer-store/doozer/client/failover"
)

// fullCopy finds out whether a full copy of the master's data is incomplete. Redis
// deletes its own data for such a copy, but keeps its position until the copy is
// complete. Only the loop uses it.
type fullCopy struct {
	file string
	log  *slog.Logger
	// from is the position of Redis at the start of a copy that may be incomplete,
	// or "". It is also in file, since the agent may be restarted.
	from string
}

// incomplete is called with each INFO. last is the previous INFO of the same
// process, or nil.
func (c *fullCopy) incomplete(in, last info) bool {
	o, at := in.own(), in.position()
	if last == nil && c.from == "" {
		text, _ := os.ReadFile(c.file) // the agent may have been restarted
		c.from = string(text)
	}
	// A copy can also fail between two checks. If it were complete, Redis would have
	// a new position.
	failed := o.Link == "down" && last != nil && at == last.position() && in.received() > last.received()
	switch {
	case o.Link == "sync" || failed:
		if c.from == at {
			break
		}
		if err := writeFile(c.file, []byte(at)); err != nil {
			c.log.Warn("can't record that a copy is incomplete", "err", err)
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
