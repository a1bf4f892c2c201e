package boot

import (
	"flag"
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	flag.Set("test.parallel", "4") // the tests mostly wait for elections and timeouts
	os.Exit(m.Run())
}
