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
//
// # Repairs of a running node
//
// A node that finds damage writes its files again from memory. Before that, it waits
// until a majority confirms that their data is the same as its own, usually for up to
// 10 s. These cases differ:
//
//   - The only voter relies on the hashes in its memory.
//   - So does a node if too few peers can compare their data within 30 s. Its report
//     says so.
//   - If a peer has other data, and no majority agrees with the node, it doesn't repair.
//   - If the repair fails or finds no room on the disk, or if damage returns, the node tries
//     again after a pause that grows to an hour. Stop makes a last attempt.
//   - The node exits if a log entry is damaged before it has been applied, if a file is
//     deleted during that pause, or if the whole directory is deleted at any time.
package boot
