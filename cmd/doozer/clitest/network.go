package clitest

import (
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/memnet"
)

// Network is the network of all tests of verbs. Each node gets a different address.
// The tests run in a bubble of testing/synctest, so a --timeout expires only when
// nothing else can run, and the result does not depend on the speed of the machine.
var Network memnet.Net

// Patience bounds the wait for a state that a test expects.
const Patience = 2 * time.Minute

// OnNetwork returns client options that dial on Network. With them, Client.Status
// waits up to Patience for each node, because a running node always responds.
func OnNetwork() []client.Option {
	return []client.Option{
		client.WithDialOptions(grpc.WithContextDialer(Network.Dial)), client.WithStatusTimeout(Patience),
	}
}
