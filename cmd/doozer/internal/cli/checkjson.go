package cli

import (
	"encoding/json"
	"fmt"
	"strings"
)

// CheckJSON warns if the name of a file ends with .json, but its value is not JSON. That is no
// error, because some programs accept comments in such files.
func (c *Env) CheckJSON(name string, value []byte) {
	if !strings.HasSuffix(name, ".json") {
		return
	}
	if err := json.Unmarshal(value, new(json.RawMessage)); err != nil {
		c.Warn(fmt.Sprintf("%s is not valid JSON: %v", name, err))
	}
}
