package boot

import (
	"fmt"
	"time"
)

// accessWarningInterval is the minimum time between two log lines about a key or
// token that expires soon.
const accessWarningInterval = 24 * time.Hour

// accessWarning returns a warning if keys or tokens of clients expire soon, or "".
func (m *member) accessWarning() string {
	due := m.machine.Rules().Due(time.Now())
	switch len(due) {
	case 0:
		return ""
	case 1:
		return due[0].String()
	}
	return fmt.Sprintf("%s; %d more expire soon or have expired: see 'doozer access ls'", due[0].String(), len(due)-1)
}
