//go:build !linux

package checkpoint

import (
	"os"

	"go.etcd.io/bbolt"
)

func releasePages(*bbolt.DB) {}

func releaseTxPages(*bbolt.Tx) {}

func requestPages(*bbolt.Tx, int64, int64) {}

func readAhead(*os.File, int64, <-chan struct{}) {}

func startWriting(*os.File, int64, int64) {}
