package main

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/internal/testutil/advice"
)

// TestAdviceParses checks every command of doozerd that an error or a hint prints.
func TestAdviceParses(t *testing.T) {
	advice.Check(t, "../..", func() *cobra.Command { return (&program{}).rootCommand() }, 30)
}
