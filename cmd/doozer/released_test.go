package main

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/test/release"
)

// TestReleased checks that every verb and flag of earlier releases still exists,
// and accepts the same values.
func TestReleased(t *testing.T) {
	root := func() *cobra.Command {
		return root(cli.New(nil, strings.NewReader(""), io.Discard, io.Discard))
	}
	release.Keep(t, "doozer-flags.txt", release.Flags(root))
}
