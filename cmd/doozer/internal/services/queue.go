package services

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/duration"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// exitPeek describes the exit statuses of peek.
const exitPeek = `  0   done
  2   any other error
  3   no such job
  64  usage`

// exitPut describes the exit statuses of put.
const exitPut = `  0   done
  2   any other error; if the outcome is unknown, the message says so
  64  usage`

func (c *command) addQueue(root *cobra.Command) {
	cmd := c.AddGroup(root, cli.Verb{
		Use:   "queue SUBCOMMAND",
		Short: "Manage queues of jobs that must not be lost",
		Long: `Queue manages work queues, for up to a few hundred jobs per second. 'put' adds a
job, and 'work' runs a command for each job, on any number of machines. If a
worker dies, another worker gets its job. A job that keeps failing is buried:
'ls --state buried' shows the reason, 'kick' tries it again, and 'delete'
removes it. Programs use package client/queue.`,
		Examples: []string{"doozer queue put mail 'to: ann@example.com'", "doozer queue work mail -- ./send", "doozer queue stats mail"},
		Exit:     cli.ExitPlain,
	})
	c.addPut(cmd)
	c.addWork(cmd)
	c.addPeek(cmd)
	c.addJobs(cmd)
	c.addKick(cmd)
	c.addDelete(cmd)
	c.addStats(cmd)
}

// withQueue calls fn with the named queue.
func (c *command) withQueue(ctx context.Context, name string, fn func(ctx context.Context, q *queue.Queue) error) error {
	c.Subject = name
	return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
		q, err := queue.Open(db, name)
		if err == nil {
			err = fn(ctx, q)
		}
		return asUsage(err)
	})
}

// redirect returns the end of a command line that reads file, where "-" is stdin.
func redirect(file string) string {
	if file == "-" {
		return ""
	}
	return " <" + cli.ShellQuote(file)
}

func (c *command) addPut(root *cobra.Command) {
	var priority int
	var delay, ttr time.Duration
	cmd := c.Add(root, cli.Verb{
		Use:   "put NAME [BODY]",
		Short: "Add a job, and print its id",
		Long: `Put adds a job to the queue NAME and prints its id. Without BODY, it reads the
body from stdin, which must not be empty. Workers get the job with the lowest
--priority first. Among jobs with the same priority, they get the oldest.`,
		Examples: []string{"doozer queue put mail 'to: ann@example.com'", "doozer queue put mail --delay 10m <letter"},
		Args:     cli.Args("NAME", "[BODY]"),
		Exit:     exitPut,
		Writes:   true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			if err := c.CheckValueArg(args, 1, func(file string) string { return c.LineWith(args[1]) + redirect(file) }); err != nil {
				return err
			}
			var body []byte
			switch {
			case len(args) > 1:
				body = []byte(args[1])
			case cli.IsTerminal(c.Stdin):
				return cli.Usagef("missing argument BODY: stdin is a terminal")
			default:
				var err error
				if body, err = c.ReadPiped(c.Stdin, args[0], "a job", queue.MaxBody); err != nil {
					return err
				}
			}
			return c.withQueue(ctx, args[0], func(ctx context.Context, q *queue.Queue) error {
				id, err := q.Put(ctx, body, queue.Priority(priority), queue.Delay(delay), queue.TTR(ttr))
				if err != nil {
					return err
				}
				return c.Print(id, struct {
					ID string `json:"id"`
				}{id})
			})
		},
	})
	cmd.Flags().IntVar(&priority, "priority", queue.DefaultPriority, "priority of the job; 0 is the most urgent")
	cmd.Flags().Var(duration.Flag(&delay, 0), "delay", "time until a worker can get the job")
	cmd.Flags().Var(duration.Flag(&ttr, queue.DefaultTTR), "ttr", "time to run: after this time, another worker gets the job")
}

// jobJSON is the output of peek -o json.
type jobJSON struct {
	ID    string `json:"id"`
	State string `json:"state"`
	Path  string `json:"path"`
	Tries int    `json:"tries"`
	// Reason is missing if no try has failed.
	Reason string `json:"reason,omitempty"`
	Since  string `json:"since"`
	cli.ValueJSON
}

func jobOf(m queue.Message, state queue.State) jobJSON {
	return jobJSON{
		ID: m.ID, State: string(state), Path: m.Path, Tries: m.Tries, Reason: m.Reason, Since: cli.StampJSON(m.Since),
		ValueJSON: cli.NewValueJSON(m.Body),
	}
}

// states are the states of a job, in the order in which ls lists them.
var states = [...]queue.State{queue.Ready, queue.Reserved, queue.Delayed, queue.Buried}

func checkState(state string) error {
	if !slices.Contains(states[:], queue.State(state)) {
		return cli.Usagef("--state must be ready, delayed, reserved or buried")
	}
	return nil
}

func (c *command) addPeek(root *cobra.Command) {
	var state string
	cmd := c.Add(root, cli.Verb{
		Use:   "peek NAME",
		Short: "Show the next job without removing it",
		Long: `Peek prints the body of the job that the next worker will get. With --state, it
prints the first job that is delayed, reserved or buried. With -o json it also
prints the reason of the last failure and the path of the job's file.`,
		Examples: []string{"doozer queue peek mail", "doozer queue peek mail --state buried -o json | jq -r .path"},
		Args:     cli.Args("NAME"),
		Exit:     exitPeek,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			if err := checkState(state); err != nil {
				return err
			}
			return c.withQueue(ctx, args[0], func(ctx context.Context, q *queue.Queue) error {
				m, err := q.Peek(ctx, queue.State(state))
				if errors.Is(err, queue.ErrEmpty) {
					return cli.Exit(cli.StatusNoFile, fmt.Errorf("no job is %s", state))
				}
				if err != nil {
					return err
				}
				if c.Format == cli.FormatJSON {
					return cli.PrintJSON(c.Stdout, jobOf(m, queue.State(state)))
				}
				return c.PrintValue(m.Body)
			})
		},
	})
	cmd.Flags().StringVar(&state, "state", string(queue.Ready), "state of the job to show: ready, delayed, reserved or buried")
}

func (c *command) addJobs(root *cobra.Command) {
	var state string
	cmd := c.Add(root, cli.Verb{
		Use:   "ls NAME",
		Short: "List jobs, with the reason of the last failure",
		Long: `Ls lists the jobs in the queue NAME with their state, the number of tries, and
the reason of the last failure. With -o json it also prints their bodies.`,
		Examples: []string{"doozer queue ls mail --state buried", "doozer queue ls mail -o json | jq -r .reason"},
		Args:     cli.Args("NAME"),
		Exit:     "  0   done, even if the list is empty\n  2   any other error\n  64  usage",
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			list := states[:]
			if state != "" {
				if err := checkState(state); err != nil {
					return err
				}
				list = []queue.State{queue.State(state)}
			}
			return c.withQueue(ctx, args[0], func(ctx context.Context, q *queue.Queue) error {
				l := c.NewList("ID", "STATE", ">TRIES", "SINCE", "REASON")
				for _, s := range list {
					for m, err := range q.Jobs(ctx, s) {
						if err != nil {
							return err
						}
						if err := l.Add(jobOf(m, s), cli.Escape(m.ID), string(s), strconv.Itoa(m.Tries), c.Stamp(m.Since), cli.Cell(m.Reason)); err != nil {
							return err
						}
					}
				}
				return l.Flush()
			})
		},
	})
	cmd.Flags().StringVar(&state, "state", "", "list only jobs in this state: ready, delayed, reserved or buried")
}

// atLeastOne returns the check for a queue and the ids of jobs.
func atLeastOne(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, given []string) error {
		return cli.Args(names...)(cmd, given[:min(len(given), len(names))])
	}
}

func (c *command) addKick(root *cobra.Command) {
	var count cli.CountFlag = 1
	cmd := c.Add(root, cli.Verb{
		Use:   "kick NAME [ID]...",
		Short: "Make buried or delayed jobs ready",
		Long: `Kick makes the jobs with the given ids ready. Without an ID, it does that with
the first --count buried jobs or, if no jobs are buried, delayed jobs. It prints
the number of jobs. A buried job then has all its tries again.`,
		Examples: []string{"doozer queue kick mail --count 100", "doozer queue kick mail 1000-000000000035-5H2XZAG5"},
		Args:     atLeastOne("NAME", "[ID]"),
		Exit:     exitJobs,
		Writes:   true,
		Run: func(ctx context.Context, cmd *cobra.Command, args []string) error {
			if len(args) > 1 && cmd.Flags().Changed("count") {
				return cli.Usagef("--count can't be combined with an ID")
			}
			return c.withQueue(ctx, args[0], func(ctx context.Context, q *queue.Queue) (err error) {
				var n int
				if len(args) > 1 {
					n, err = eachJob(ctx, q, args[1:], true)
				} else if n, err = q.Kick(ctx, int(count)); err != nil && n > 0 {
					err = cli.Exit(cli.StatusError, fmt.Errorf("%s; %d jobs were kicked; repeat the command with --count %d for the rest",
						cli.ErrorText(err), n, int(count)-n))
				}
				if err != nil {
					return err
				}
				return c.Print(strconv.Itoa(n), struct {
					Kicked int `json:"kicked"`
				}{n})
			})
		},
	})
	cmd.Flags().VarP(&count, "count", "n", "maximum number of jobs")
}

func (c *command) addDelete(root *cobra.Command) {
	c.Add(root, cli.Verb{
		Use:   "delete NAME ID...",
		Short: "Delete jobs that no worker has reserved",
		Long: `Delete removes the jobs with the given ids from the queue NAME, in any state but
reserved, and prints their number.`,
		Examples: []string{"doozer queue delete mail 1000-000000000035-5H2XZAG5"},
		Args:     atLeastOne("NAME", "ID"),
		Exit:     exitJobs,
		Writes:   true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			return c.withQueue(ctx, args[0], func(ctx context.Context, q *queue.Queue) error {
				n, err := eachJob(ctx, q, args[1:], false)
				if err != nil {
					return err
				}
				return c.Print(strconv.Itoa(n), struct {
					Deleted int `json:"deleted"`
				}{n})
			})
		},
	})
}

// exitJobs describes the exit statuses of verbs that change jobs by their ids.
const exitJobs = `  0   done
  2   any other error
  3   no such job; nothing was changed
  64  usage`

// eachJob kicks or deletes the jobs with the given ids, and returns their number. It
// first checks all ids.
func eachJob(ctx context.Context, q *queue.Queue, given []string, kick bool) (int, error) {
	change := q.Delete
	done := "deleted"
	if kick {
		change, done = q.KickJob, "kicked"
	}
	var ids []string
	for _, id := range given {
		if slices.Contains(ids, id) {
			continue
		}
		state, err := q.StateOf(ctx, id)
		switch {
		case kick && (errors.Is(err, queue.ErrEmpty) || state == queue.Ready):
			return 0, cli.Exit(cli.StatusNoFile, fmt.Errorf("%w: %s is not buried or delayed", queue.ErrEmpty, id))
		case err != nil:
			return 0, noJob(err)
		}
		ids = append(ids, id)
	}
	for i, id := range ids {
		if err := change(ctx, id); err != nil && i == 0 {
			return 0, noJob(err)
		} else if err != nil {
			return i, cli.Exit(cli.StatusError,
				fmt.Errorf("%s: %s; %d jobs were %s; repeat the command for the rest, from that id on", id, cli.ErrorText(err), i, done))
		}
	}
	return len(ids), nil
}

// noJob gives the error for a missing job its exit status.
func noJob(err error) error {
	if errors.Is(err, queue.ErrEmpty) {
		return cli.Exit(cli.StatusNoFile, errors.Unwrap(err))
	}
	return err
}

func (c *command) addStats(root *cobra.Command) {
	c.Add(root, cli.Verb{
		Use:   "stats NAME",
		Short: "Count jobs by state, and waiting workers",
		Long: `Stats prints the number of jobs in the queue NAME by state, and the number of
waiting workers.`,
		Examples: []string{"doozer queue stats mail", "doozer queue stats mail -o json | jq .buried"},
		Args:     cli.Args("NAME"),
		Exit:     cli.ExitPlain,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			c.Subject = args[0]
			return c.WithClient(ctx, c.printStats)
		},
	})
}

// statsJSON is the output of queue stats -o json.
type statsJSON struct {
	Ready    int `json:"ready"`
	Reserved int `json:"reserved"`
	Delayed  int `json:"delayed"`
	Buried   int `json:"buried"`
	Waiting  int `json:"waiting"`
}

// printStats prints the counts of the queue c.Subject.
func (c *command) printStats(ctx context.Context, db *client.Client) error {
	if _, err := queue.Open(db, c.Subject); err != nil { // it checks the name
		return asUsage(err)
	}
	q, err := inspect.Read(ctx, db, func(ps *inspect.PinnedStore) (inspect.Queue, error) { return ps.Queue(ctx, c.Subject) })
	if err != nil {
		return err
	}
	s := statsJSON{q.Jobs[livestate.Ready], q.Jobs[livestate.Reserved], q.Jobs[livestate.Delayed], q.Jobs[livestate.Buried], q.Workers}
	text := fmt.Sprintf("ready:    %d\nreserved: %d\ndelayed:  %d\nburied:   %d\nwaiting:  %d",
		s.Ready, s.Reserved, s.Delayed, s.Buried, s.Waiting)
	return c.Print(text, s)
}
