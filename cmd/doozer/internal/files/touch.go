package files

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// addTouch adds the verb touch. It reads the value and writes it back with
// compare-and-set, and starts over if another client wrote the file in between.
func (c *command) addTouch(root *cobra.Command) {
	var message string
	cmd := c.Add(root, cli.Verb{
		Use:   "touch PATH",
		Short: "Rewrite a file with the same value, or create an empty file",
		Long: `Touch writes the current value of a file again. The file gets a new rev and time, and
its watchers receive a change. A missing file is created empty. Touch prints the rev of
the change. It never overwrites a write of another client.`,
		Examples: []string{
			"doozer touch /app/reload",
		},
		Args:     cli.Args("PATH"),
		Exit:     exitWrite,
		Complete: true,
		Writes:   true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			c.Subject = args[0]
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				rev, err := touch(ctx, db, args[0], message)
				if err != nil {
					return err
				}
				return c.PrintRev(rev)
			})
		},
	})
	cli.AddMessage(cmd, &message)
}

// touchTries limits how often touch reads and writes a file while other clients
// keep changing it. After that, it reports a failed condition.
const touchTries = 16

// touch rewrites the value of path with compare-and-set, in at most touchTries
// attempts. A missing file is created empty.
func touch(ctx context.Context, db *client.Client, path, message string) (int64, error) {
	for range touchTries {
		f, err := db.Get(ctx, path)
		cond := client.IfRev(f.Rev)
		if errors.Is(err, client.ErrNotExist) {
			cond = client.IfMissing()
		} else if err != nil {
			return 0, err
		}
		if rev, err := db.Set(ctx, path, f.Value, cond, client.Message(message)); !errors.Is(err, client.ErrRevMismatch) {
			return rev, err
		}
	}
	return 0, fmt.Errorf("gave up after %d attempts, because other clients keep changing the file: %w", touchTries, client.ErrRevMismatch)
}
