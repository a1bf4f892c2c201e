package cli

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
)

// Flags and output of the verbs that make one change.

// AddMessage adds the flag --message to a verb.
func AddMessage(cmd *cobra.Command, message *string) {
	cmd.Flags().StringVarP(message, "message", "m", "", "reason for the change, shown in the history")
}

// PrintRev prints the rev of a write. If printing fails, the error still reports
// that the write succeeded.
func (c *Env) PrintRev(rev int64) error {
	c.Done = fmt.Sprintf("the change was made, at rev %d", rev)
	return c.Print(strconv.FormatInt(rev, 10), struct {
		Rev int64 `json:"rev"`
	}{rev})
}
