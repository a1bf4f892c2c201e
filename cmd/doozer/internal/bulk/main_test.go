package bulk

import (
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/files"
)

var program = clitest.Of(Register, files.Register)

func TestMain(m *testing.M) { clitest.Main(m) }
