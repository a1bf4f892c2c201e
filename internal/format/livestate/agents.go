package livestate

import "encoding/json"

// AgentPrefix begins the description in the session of a Redis agent.
const AgentPrefix = "redis agent "

// AgentGlobs returns the globs of the files that name the current sessions of Redis agents.
func AgentGlobs() []string {
	return []string{dirs[RedisFailover] + "*/node/*", dirs[RedisFailover] + "*/master"}
}

// AgentSession returns the id of the session that such a file names, or "".
func AgentSession(path string, value []byte) string {
	var file struct {
		Session string `json:"session"`
	}
	if KindOf(path, value) != RedisFailover || json.Unmarshal(value, &file) != nil {
		return ""
	}
	return file.Session
}
