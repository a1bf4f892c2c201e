package cli

import (
	"errors"
	"os"
	"os/exec"

	"github.com/spf13/cobra"
)

// Helpers of the verbs that run a command.

// ArgsAndCommand checks that the command line has the named arguments, as Args
// does, and a command after "--", unless the command is optional.
func ArgsAndCommand(cmd *cobra.Command, given []string, optional bool, names ...string) error {
	args, command := given, []string(nil)
	if dash := cmd.ArgsLenAtDash(); dash >= 0 {
		args, command = given[:dash], given[dash:]
	}
	if len(args) > len(names) && len(command) == 0 {
		return Usagef("put the command after '--'")
	}
	if err := Args(names...)(cmd, args); err != nil {
		return err
	}
	if len(command) == 0 && !optional {
		return Usagef("missing command after '--'")
	}
	return nil
}

// FindProgram returns the path of a program. Its errors have the exit statuses that
// a shell uses. Verbs call it before they change anything.
func FindProgram(name string) (string, error) {
	path, err := exec.LookPath(name)
	switch {
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, os.ErrNotExist):
		return "", Exit(StatusNoCommand, err)
	case err != nil:
		return "", Exit(StatusCannotRun, err)
	}
	return path, nil
}
