package agent

import (
	"flag"
	"testing"
)

func TestMain(m *testing.M) {
	// The tests mostly wait. A flag on the command line overrides this default.
	flag.Set("test.parallel", "8")
	m.Run()
}
