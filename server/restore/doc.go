// Package restore creates the data directory of a new cluster's first node from saved
// data: a backup, an archive, or the directory of a stopped node. Programs that embed a
// node use it as follows; others run doozerd restore.
//
//	r, err := restore.FromBackup(ctx, restore.Options{From: "store.backup", DataDir: dir})
//	if err != nil {
//		return err
//	}
//	n, err := boot.Start(boot.Config{Name: r.Name, DataDir: dir})
//
// A restored cluster starts with a single voter. The other nodes join it with empty
// directories, so no two nodes can be restored from different files.
//
// The identity is written last. Until then, the file "restoring" marks the directory,
// no node starts there, and another restore starts over. A restore that fails removes
// its files.
//
// Errors are sentences for an operator.
package restore
