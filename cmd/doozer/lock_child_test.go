package main

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"github.com/doozer-store/doozer/cmd/doozer/internal/runner"
)

// lockChild is the command that tests run under locks. It takes a kernel lock on a
// file. The lock lasts exactly as long as the command and its child. If the file is
// already locked, two commands run at the same time.

// init lets the test binary act as lockChild, and as its guard.
func init() {
	if runner.IsGuard(os.Args) {
		os.Exit(runner.RunGuard(os.Args))
	}
	if os.Getenv("DOOZER_TEST_CHILD") != "" {
		os.Exit(lockChild(os.Getenv("DOOZER_TEST_CHILD"), os.Getenv("DOOZER_TEST_HOW")))
	}
}

// lockChild logs its events to path.log, or to path-N.log in slot N of run. If how
// is "deaf", it ignores SIGTERM. If how is "fork", it leaves behind a child in a
// separate session.
func lockChild(path, how string) int {
	if slot := os.Getenv("DOOZER_RUN_SLOT"); slot != "" {
		path += "-" + slot
	}
	log, err := os.OpenFile(path+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o666)
	if err != nil {
		return 1
	}
	token := os.Getenv("DOOZER_LOCK_TOKEN")
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o666)
	if err != nil {
		return 1
	}
	if syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		fmt.Fprintln(log, "overlap", token)
		return 1
	}
	terms := make(chan os.Signal, 1)
	signal.Notify(terms, syscall.SIGTERM)
	if how == "fork" {
		cmd := exec.Command("sleep", "1000")
		cmd.ExtraFiles = []*os.File{file}
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := cmd.Start(); err != nil {
			return 1
		}
	}
	fmt.Fprintln(log, "begin", token)
	for range terms {
		fmt.Fprintln(log, "term", token)
		if how != "deaf" {
			return 7
		}
	}
	return 0
}
