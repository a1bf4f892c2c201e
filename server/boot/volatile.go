package boot

import (
	"fmt"
	"strings"

	"github.com/doozer-store/doozer/store"
)

// volatileWarning returns a warning if --volatile names a directory, and "" otherwise.
// The node can't reject the flag, because the directory may be created later. Nor can it
// include the files below the directory, because their history would be lost.
func (n *Node) volatileWarning() string {
	for _, glob := range n.cfg.Volatile {
		if !strings.ContainsAny(glob, "*?") && n.machine.FileAt(glob).IsDir {
			return fmt.Sprintf("--volatile %s has no effect, because it is a directory; to match the files below it, use '%s'", glob, store.Below(glob))
		}
	}
	return ""
}
