package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// ConfirmFlags are the flags of a verb that prints a plan and asks before it follows it.
type ConfirmFlags struct {
	Yes    bool // --yes
	DryRun bool // --dry-run
}

// Add adds --yes and --dry-run to cmd.
func (f *ConfirmFlags) Add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.Yes, "yes", false, "make the changes without asking")
	cmd.Flags().BoolVar(&f.DryRun, "dry-run", false, "check and print the changes, without making them")
}

// Confirm returns an error unless the user wants to change what, such as "3 rules". It asks
// if the flags don't decide and stdin is a terminal.
func (e *Env) Confirm(ctx context.Context, f ConfirmFlags, what string) error {
	if err := e.Stdout.Flush(); err != nil {
		// A plain EPIPE would count as success.
		return Exit(StatusError, fmt.Errorf("nothing was changed, because the changes can't be printed: %v", err))
	}
	switch {
	case f.DryRun:
		return Exit(StatusCondition, fmt.Errorf("would change %s", what))
	case f.Yes:
		return nil
	case !IsTerminal(e.Stdin):
		return Exit(StatusCondition, fmt.Errorf("nothing was changed: add --yes to change %s", what))
	}
	return e.Ask(ctx, "Change "+what+"?")
}

// Ask returns an error unless the user answers the question with yes. Stdin must be a terminal.
func (e *Env) Ask(ctx context.Context, question string) error {
	fmt.Fprintf(e.Stderr, "%s [y/N] ", Escape(question))
	answers := make(chan string, 1)
	go func() { // nobody waits for it, because a read of stdin can't be interrupted
		line, _ := bufio.NewReader(e.Stdin).ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answers:
		if answer == "y" || answer == "yes" {
			return nil
		}
		return Exit(StatusCondition, errors.New("nothing was changed"))
	case <-ctx.Done():
		return ctx.Err()
	}
}
