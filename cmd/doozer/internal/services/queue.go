package services

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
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
		Use:   "queue VERB",
		Short: "Manage queues of jobs that must not be lost",
		Long: `Queue manages work queues, for up to a few hundred jobs per second. 'put' adds a job,
and 'work' runs a command for each job, on any number of machines. If a worker dies,
another worker gets its job. A job that keeps failing is buried: 'ls --state buried'
shows the reason, 'kick' tries it again, and 'delete' removes it. Programs use package
client/queue.`,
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
		return usage(err)
	})
}

func (c *command) addPut(root *cobra.Command) {
	var priority int
	var delay, ttr time.Duration
	cmd := c.Add(root, cli.Verb{
		Use:   "put NAME [BODY]",
		Short: "Add a job, and print its id",
		Long: `Put adds a job to the queue NAME and prints its id. Without BODY, it reads the body from
stdin, byte for byte. Workers get the job with the lowest --priority first. Among jobs
with the same priority, they get the oldest.`,
		Examples: []string{"doozer queue put mail 'to: ann@example.com'", "doozer queue put mail --delay 10m <letter"},
		Args:     cli.Args("NAME", "[BODY]"),
		Exit:     exitPut,
		Writes:   true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			var body []byte
			switch {
			case len(args) > 1:
				body = []byte(args[1])
			case cli.IsTerminal(c.Stdin):
				return cli.Usagef("missing argument BODY: stdin is a terminal")
			default:
				var err error
				if body, err = cli.ReadAll(c.Stdin); err != nil {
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
	cmd.Flags().DurationVar(&delay, "delay", 0, "time until a worker can get the job")
	cmd.Flags().DurationVar(&ttr, "ttr", queue.DefaultTTR, "time to run: after this time, another worker gets the job")
}
