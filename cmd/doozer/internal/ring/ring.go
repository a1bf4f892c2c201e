// Package ring has the command ring, which manages the rings of package client/ring.
package ring

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

const longHelp = `Ring shows and changes consistent hash rings, which map keys to members, such as
cache servers. A ring is one file, /ring/NAME, and its rev is the version of the
ring. Programs follow it with package client/ring. Members are hashed by name,
so a new address moves no keys.

Without NAME, ring lists all rings. Without ACTION, it shows the ring. The
actions are:

  new [MEMBER ADDR]... create a ring: --algo, --parts, --points, --copies,
                       --spread zone, --ref
  add MEMBER ADDR      add a member: --ref, --weight, --zone. With --warm it is
                       joining: previous owners remain second owners until 'up'
  rm MEMBER            remove a member
  addr MEMBER ADDR     change its address (--ref: the file that contains it)
  weight MEMBER W      change its share, from 0.001 to 1000; the default is 1
  drain MEMBER         move its keys away; it is their second owner until 'rm'
  up MEMBER            end the state joining, draining or down
  down MEMBER          skip a member until 'up'; it keeps its place in the ring
  take MEMBER [SLOTS]  slots only: confirm that MEMBER has the data of SLOTS
                       (0-40,77; default: all that are moving to it)
  balance              slots only: balance the shares with the fewest moves
  who KEY...           show the owners of keys
  plan ACTION ...      show what a change would move, without making it
  stats                show the share of each member; with --words FILE, compare
                       how the ring and three simpler methods spread its words
  show                 show the ring

In a ring of slots, a member loses a slot only by 'take' or 'down'.

Changes print the new rev. They use compare-and-set, so several people can
change a ring at the same time. See docs/ring.md for the algorithms and states.`

// actionFlags are the flags of ring. Each action accepts some of them.
type actionFlags struct {
	algo, spread          string
	parts, points, copies cli.CountFlag
	ref, warm             bool
	weight                weightFlag
	zone, words, message  string
	owners                cli.CountFlag
}

// actionSpec is an action, which follows the name of the ring on the command line.
type actionSpec struct {
	name  string
	args  []string // names of the arguments, in the format of cli.Args
	flags []string
	many  bool // the last argument may be repeated
	// edit returns the change that the action makes. It is nil for new and for
	// actions that change nothing.
	edit func(f *actionFlags, args []string) func(*ring.File) error
	run  func(c *command, ctx context.Context, call *actionCall) error
}

// actionCall is an action with its arguments.
type actionCall struct {
	name   string // of the ring
	action *actionSpec
	args   []string
	flags  *actionFlags
}

func allActions() []actionSpec {
	edit := (*command).runEdit
	return []actionSpec{
		{
			name: "new", args: []string{"[MEMBER]", "[ADDR]"}, many: true,
			flags: []string{"algo", "parts", "points", "copies", "spread", "ref", "message"}, run: (*command).runNew,
		},
		{name: "add", args: []string{"MEMBER", "ADDR"}, flags: []string{"ref", "weight", "zone", "warm", "message"}, edit: editAdd, run: edit},
		{name: "rm", args: []string{"MEMBER"}, flags: []string{"message"}, edit: editMember((*ring.File).Remove), run: edit},
		{name: "addr", args: []string{"MEMBER", "ADDR"}, flags: []string{"ref", "message"}, edit: editAddr, run: edit},
		{name: "weight", args: []string{"MEMBER", "W"}, flags: []string{"warm", "message"}, edit: editWeight, run: edit},
		{name: "drain", args: []string{"MEMBER"}, flags: []string{"message"}, edit: editMember((*ring.File).Drain), run: edit},
		{name: "up", args: []string{"MEMBER"}, flags: []string{"message"}, edit: editMember((*ring.File).Up), run: edit},
		{name: "down", args: []string{"MEMBER"}, flags: []string{"message"}, edit: editMember((*ring.File).Down), run: edit},
		{name: "take", args: []string{"MEMBER", "[SLOTS]"}, flags: []string{"message"}, edit: editTake, run: edit},
		{name: "balance", flags: []string{"warm", "message"}, edit: editBalance, run: edit},
		{name: "who", args: []string{"KEY"}, many: true, flags: []string{"owners"}, run: (*command).runWho},
		{name: "plan", args: []string{"ACTION"}, many: true, flags: []string{"ref", "weight", "zone", "warm"}, run: (*command).runPlan},
		{name: "stats", flags: []string{"words"}, run: (*command).runStats},
		{name: "show", run: (*command).runShow},
	}
}

// command is one invocation of ring.
type command struct{ *cli.Env }

// Register adds the verb ring.
func Register(env *cli.Env, root *cobra.Command) {
	c := &command{env}
	var flags actionFlags
	cmd := c.Add(root, cli.Verb{
		Use:   "ring [NAME [ACTION [ARG]...]]",
		Short: "Show or change consistent hash rings",
		Long:  longHelp,
		Examples: []string{
			"doozer ring cache new",
			"doozer ring cache add n1 10.0.0.1:11211",
			"doozer ring cache add n2 10.0.0.2:11211",
			"doozer ring cache who user:42",
			"doozer ring cache plan add n5 10.0.0.5:11211",
			"doozer ring cache drain n2 -m 'disk is failing'",
			"doozer ring cache stats --words /usr/share/dict/words",
			"doozer ring -o json cache show | jq '.nodes[].addr'",
		},
		Args: cobra.ArbitraryArgs,
		Exit: `  0   done
  1   new: the ring already exists; other actions: other clients kept
      changing the ring
  2   any other error, such as an unknown member, a bad ring file or an
      unknown outcome
  3   no such ring
  64  usage`,
		Run: func(ctx context.Context, cmd *cobra.Command, args []string) error {
			return c.run(ctx, cmd, args, &flags)
		},
	})
	flags.add(cmd)
	cmd.ValidArgsFunction = c.completeRing
}

func (f *actionFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.algo, "algo", "hrw", "new: `algorithm` that assigns keys to members: hrw, slots or md5")
	flags.Var(&f.parts, "parts", "new: number of parts into which the keys are divided")
	flags.Var(&f.points, "points", "new, with --algo md5: number of points of a member with weight 1")
	flags.Var(&f.copies, "copies", "new: number of owners of each key")
	flags.StringVar(&f.spread, "spread", "", "new: 'zone' places the copies of a key in different zones")
	flags.BoolVar(&f.ref, "ref", false, "new, add, addr: ADDR is the path of a file that contains the address")
	flags.Var(&f.weight, "weight", "add: share of the member, relative to the other members")
	flags.StringVar(&f.zone, "zone", "", "add: failure domain of the member, such as a rack or a site")
	flags.BoolVar(&f.warm, "warm", false, "add: keep the previous owners of moving keys as second owners")
	flags.Var(&f.owners, "owners", "who: number of owners to show (default: the copies of the ring)")
	flags.StringVar(&f.words, "words", "", "stats: `file` with one word per line; '-' is stdin")
	cli.AddMessage(cmd, &f.message)
}

// run runs the action in args. It validates all arguments before it sends a
// request.
func (c *command) run(ctx context.Context, cmd *cobra.Command, args []string, flags *actionFlags) error {
	if len(args) == 0 {
		return c.WithClient(ctx, c.runList)
	}
	path, err := ring.Path(args[0])
	if err != nil {
		return cli.AsUsage(err)
	}
	c.Subject = path
	words := args[1:]
	if len(words) == 0 {
		words = []string{"show"}
	}
	call := actionCall{name: args[0], args: words[1:], flags: flags}
	if call.action, err = findAction(words); err != nil {
		return err
	}
	var wrong error
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if !slices.Contains(call.action.flags, f.Name) && cmd.InheritedFlags().Lookup(f.Name) == nil {
			wrong = cli.Usagef("--%s can't be used with %s", f.Name, call.action.name)
		}
	})
	if wrong != nil {
		return wrong
	}
	err = call.action.run(c, ctx, &call)
	if op, ok := errors.AsType[*client.OpError](err); ok && op.Path == path && errors.Is(err, client.ErrNotExist) {
		if call.name == "ls" || call.name == "list" {
			return fmt.Errorf("%w; to list all rings, run '%s ring'", client.ErrNotExist, c.Invocation())
		}
		return fmt.Errorf("%w; create the ring with '%s ring %s new'", client.ErrNotExist, c.Invocation(), call.name)
	}
	return err
}

// findAction returns the action named by the first word, and checks the number of
// its arguments.
func findAction(words []string) (*actionSpec, error) {
	for _, a := range allActions() {
		if a.name != words[0] {
			continue
		}
		if a.many && len(words) > 2 {
			return &a, nil
		}
		return &a, cli.Args(a.args...)(nil, words[1:])
	}
	var names []string
	for _, a := range allActions() {
		names = append(names, a.name)
	}
	return nil, cli.Usagef("unknown action %q: use one of %s", words[0], strings.Join(names, ", "))
}

// completeRing completes the names of rings, then actions.
func (c *command) completeRing(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	var found []string
	switch len(args) {
	case 0:
		paths, directive := c.CompletePath(cmd, nil, ring.Dir+"/"+typed)
		for _, path := range paths {
			found = append(found, strings.TrimPrefix(path, ring.Dir+"/"))
		}
		return found, directive
	case 1:
		for _, a := range allActions() {
			if strings.HasPrefix(a.name, typed) {
				found = append(found, a.name)
			}
		}
	}
	return found, cobra.ShellCompDirectiveNoFileComp
}

// runNew creates a ring.
func (c *command) runNew(ctx context.Context, call *actionCall) error {
	f := &ring.File{
		Algo: ring.Algo(call.flags.algo), Parts: int(call.flags.parts), Points: int(call.flags.points),
		Copies: int(call.flags.copies), Spread: call.flags.spread,
	}
	if err := f.Check(); err != nil {
		return cli.Usagef("%s", strings.TrimPrefix(err.Error(), ring.ErrBadFile.Error()+": "))
	}
	if err := call.firstMembers(f); err != nil {
		return err
	}
	c.Writes = true
	return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
		rev, err := ring.Create(ctx, db, call.name, f, client.Message(call.flags.message))
		if err != nil {
			return err
		}
		return c.PrintRev(rev)
	})
}

// errUnchanged stops a ring.Edit that would return the rev of someone else's change.
var errUnchanged = errors.New("the ring is unchanged")

// checkChanged returns errUnchanged if two rings are valid and the same.
func checkChanged(before, after *ring.File) error {
	was, _ := before.Encode() // nil if it is invalid
	now, err := after.Encode()
	if err == nil && bytes.Equal(was, now) {
		return errUnchanged
	}
	return err
}

// runEdit changes a ring.
func (c *command) runEdit(ctx context.Context, call *actionCall) error {
	if err := call.check(); err != nil {
		return err
	}
	c.Writes = true
	return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
		var before, after *ring.File
		rev, err := ring.Edit(ctx, db, call.name, func(f *ring.File) error {
			before, after = f.Clone(), f
			if err := call.action.edit(call.flags, call.args)(f); err != nil {
				return err
			}
			return checkChanged(before, after)
		}, client.Message(call.flags.message))
		if errors.Is(err, errUnchanged) {
			return c.PrintResult(cli.Result{})
		}
		if err != nil {
			return err
		}
		if text := call.slotNote(before, after); text != "" {
			c.Warn(text)
		}
		return c.PrintRev(rev)
	})
}
