package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// txnFlags are the flags of txn.
type txnFlags struct {
	json    bool
	message string
}

// addTxn adds the verb txn. It reads its whole input before it opens the client, so
// that an invalid transaction has status 64 even if the store is down.
func (c *command) addTxn(root *cobra.Command) {
	var flags txnFlags
	cmd := c.Add(root, cli.Verb{
		Use:   "txn [FILE]",
		Short: "Change several files in one transaction",
		Long: `Txn reads a transaction from FILE. Without FILE, or if it is "-", txn reads
stdin. If all conditions of the transaction hold, txn makes all changes at the
same rev and prints that rev. Otherwise it changes nothing. A transaction with
only conditions prints no rev. These are the possible lines:

    if PATH missing      the file does not exist
    if PATH exists       the file exists
    if PATH rev R        the file exists and has not changed since rev R
    if DIR dir-rev R     no file below DIR was created, changed or deleted
                         since rev R
    set PATH VALUE       VALUE is the rest of the line, byte for byte
    set64 PATH BASE64    for values that contain newlines or binary data
    del PATH

Empty lines and lines that begin with '#' are ignored. Put a path with spaces in
quotes. Conditions can name files that the transaction does not change. Lines
end in LF or CR LF.

A transaction can have up to 8 MiB of paths, values and messages, with 65,535
conditions and as many changes. For dir-rev, you need the right to read
everything below DIR.

With --json the input is a single object:

    {"if": [{"path": "/a", "missing": true}, {"path": "/b", "rev": 12},
            {"path": "/c", "exists": true}, {"path": "/dir", "dir_rev": 12}],
     "do": [{"set": "/a", "value": "x"}, {"set": "/c", "value_base64": "AAE="},
            {"del": "/b"}],
     "message": "why"}`,
		Examples: []string{
			"printf 'if /a rev 12\\nset /b new\\ndel /a\\n' | doozer txn",
			"doozer txn move.txt -m 'move a to b'",
		},
		Args: cli.Args("[FILE]"),
		Exit: `  0   done
  1   a condition failed; nothing was changed
  2   any other error; if the outcome is unknown, the message says so
  3   a file to delete does not exist; nothing was changed
  64  usage, or a syntax error in the transaction`,
		Writes: true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			t, err := c.readTxn(args, &flags)
			if err != nil {
				return err
			}
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				if err := c.checkTxn(ctx, db, t); err != nil {
					return err
				}
				rev, err := db.Txn(ctx, t)
				if err != nil {
					return explainTxn(t, err)
				}
				for _, op := range t.Do {
					if !op.Del && len(op.Value) == 0 {
						c.warnEmptied(ctx, db, op.Path, rev)
					}
				}
				if len(t.Do) == 0 { // rev is that of the store's last change
					return c.PrintResult(cli.Result{Summary: "the conditions hold; nothing to change"})
				}
				return c.PrintRev(rev)
			})
		},
	})
	cmd.ValidArgsFunction = nil
	cmd.Flags().BoolVar(&flags.json, "json", false, "parse the input as JSON")
	cli.AddMessage(cmd, &flags.message)
}

// checkTxn reports paths of t that miss the files of etcd keys. It accepts their deletion.
func (c *command) checkTxn(ctx context.Context, db *client.Client, t client.Txn) error {
	files := map[string]bool{}
	for _, cond := range t.If {
		if cond.Kind == client.CondDirUnchanged {
			c.CheckKey(ctx, db, cond.Path+"/**", cli.GlobPath)
		} else {
			files[cond.Path] = true
		}
	}
	var deleted []string
	for _, op := range t.Do {
		files[op.Path] = true
		if op.Del {
			delete(files, op.Path)
			deleted = append(deleted, op.Path)
		}
	}
	c.CheckKeys(ctx, db, slices.Values(deleted))
	return c.CheckKeyWrites(ctx, db, maps.Keys(files))
}

// readTxn reads and parses the transaction. Syntax errors are usage errors.
func (c *command) readTxn(args []string, flags *txnFlags) (client.Txn, error) {
	input, err := c.txnInput(args)
	if err != nil {
		return client.Txn{}, err
	}
	var t client.Txn
	if flags.json {
		t, err = parseJSON(input, c.Warn)
	} else {
		t, err = parseScript(input, c.Warn)
	}
	if err != nil {
		return t, cli.AsUsage(err)
	}
	if len(t.Do) == 0 && len(t.If) == 0 {
		return t, cli.Usagef("the transaction is empty")
	}
	t.Message = cmp.Or(flags.message, t.Message)
	return t, nil
}

// txnInput reads the whole file or stdin. Unlike the value of set, a transaction
// can be typed on a terminal.
func (c *command) txnInput(args []string) ([]byte, error) {
	var in io.Reader = c.Stdin
	if len(args) > 0 && args[0] != "-" {
		f, err := os.Open(args[0])
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	if cli.IsTerminal(in) {
		fmt.Fprintln(c.Stderr, "reading the transaction from the terminal; end it with Ctrl-D")
	}
	return cli.ReadText(in)
}

// dirChangedError is a failed condition on a directory. It matches client.ErrRevMismatch.
type dirChangedError struct{ cond client.Cond }

func (e dirChangedError) Error() string {
	return fmt.Sprintf("the condition on %s failed: a file below it has changed, appeared or disappeared since rev %d, "+
		"or that rev is not in its history; nothing was changed", e.cond.Path, e.cond.Rev)
}

func (e dirChangedError) Is(target error) bool { return target == client.ErrRevMismatch }

// explainTxn returns err, the result of t. If a condition on a directory failed, or one with a rev
// in the future, the error names the path and the rev.
func explainTxn(t client.Txn, err error) error {
	m, ok := errors.AsType[*client.RevMismatchError](err)
	if !ok || m.Index >= len(t.If) {
		return err
	}
	cond := t.If[m.Index]
	if cond.Kind == client.CondDirUnchanged {
		return dirChangedError{cond}
	}
	return explainFutureRev(err, cond.Rev, "use the condition 'exists'")
}
