// Package boot assembles a node from its parts, and runs it in this process. doozerd is a
// command line around it. For tests, package doozertest is more convenient.
//
//	n, err := boot.Start(boot.Config{DataDir: "/var/lib/doozer"})
//	if err != nil {
//		return err
//	}
//	defer n.Stop(context.Background())
//	<-n.Done()
//	return n.Err()
//
// If the node's files are damaged, Start waits for a majority of its cluster, and joins
// it again under a new id.
//
// An error of Start is a single sentence that names the flag, file or node, and the
// remedy. A running node fails only if its disk fails or loses the node's files, if
// a peer proves that the node has lost data, if the node is removed or replaced by
// a newer timeline, or if its peers refuse it. It then closes Done, and Err returns
// the reason.
package boot
