package cli

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/doozer-store/doozer/internal/format/usertext"
)

// CheckJSON warns if the name of a file ends with .json, but its value is not JSON. That is no
// error, because some programs accept comments in such files.
func (c *Env) CheckJSON(name string, value []byte) {
	if !strings.HasSuffix(name, ".json") {
		return
	}
	text, err := usertext.Decode(value)
	if err == nil {
		err = json.Unmarshal(text, new(json.RawMessage))
	}
	if err != nil {
		c.Warn(fmt.Sprintf("%s is not valid JSON: %v", name, err))
	}
}
