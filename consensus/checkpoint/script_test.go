package checkpoint

import (
	"fmt"
	"os"
	"runtime"
	"strings"
)

// scriptEnv, if set to the path of a database, makes the test binary run the script
// on it.
const scriptEnv = "CHECKPOINT_TEST_SCRIPT"

// largeEnv, if set, makes all commits of the script and of the child of TestKill
// large: they use a redo file and several transactions.
const largeEnv = "CHECKPOINT_TEST_LARGE"

func childOptions() Options {
	if os.Getenv(largeEnv) == "" {
		return Options{}
	}
	return Options{smallOps: 10, partOps: 10}
}

// snapshotIndex is the index of the stage that the script installs after its sixth
// commit.
const snapshotIndex = 20

// stateOf returns the state at an index. Each commit replaces all records.
func stateOf(index uint64) contents {
	r := contents{}
	for i := range 40 {
		r[fmt.Sprintf("k%03d", i)] = fmt.Sprintf("%d %s", index, strings.Repeat("v", 300))
	}
	return r
}

// script commits, installs a stage, commits again, and prints what it has done.
// After an error it tries one more commit, which shows whether the error was final.
// It runs on one thread, because strace counts calls by thread.
func script(path string) (status int) {
	runtime.LockOSThread()
	db, err := Open(path, childOptions())
	if err != nil {
		fmt.Println("error", err)
		return 3
	}
	commit := func(index uint64) error {
		err := db.Commit(Meta{Index: index, Term: 1}, stateOf(index).all)
		if err == nil {
			fmt.Println("committed", index)
		}
		return err
	}
	err = func() error {
		for i := range uint64(6) {
			if err := commit(i + 1); err != nil {
				return err
			}
		}
		stream, err := os.Open(path + ".stream")
		if err != nil {
			return err
		}
		defer stream.Close()
		s, err := db.ImportFrom(stream)
		if err != nil {
			return err
		}
		if err := db.Install(s); err != nil {
			return err
		}
		fmt.Println("committed", snapshotIndex)
		for i := range uint64(4) {
			if err := commit(snapshotIndex + 1 + i); err != nil {
				return err
			}
		}
		return nil
	}()
	if err != nil {
		fmt.Println("error", err)
		if again := commit(90); again != nil {
			fmt.Println("refused", again)
		}
		status = 3
	}
	if err := db.Close(); err != nil {
		fmt.Println("close", err)
	}
	return status
}
