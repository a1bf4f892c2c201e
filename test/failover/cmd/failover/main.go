// Command failover runs the measurements of package failover, which are tests:
//
//	failover -trials 30 -par 4 -systems doozer,doozer=redisdial,sentinel=1s,sentinel=5s -cases kill-redis,switch -out results
//	failover gate -rounds 10 -for 5s
//	failover clients -trials 5 -dir DIR
package main

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
)

func main() {
	test := "TestCompare"
	args := os.Args[1:]
	if len(args) > 0 {
		if name := map[string]string{"gate": "TestGateCost", "clients": "TestLibraries"}[args[0]]; name != "" {
			test, args = name, args[1:]
		}
	}
	for i := range args[:max(0, len(args)-1)] {
		if args[i] == "-out" && args[i+1] != "" { // the test runs in another directory
			args[i+1], _ = filepath.Abs(args[i+1])
		}
	}
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // the test handles it
	cmd := exec.Command("go", append([]string{"test", "-count=1", "-timeout=0", "-v", "-run", "^" + test + "$", "./test/failover", "-args"}, args...)...)
	cmd.Env = append(os.Environ(), "DOOZER_TEST_TIER=2")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "failover:", err)
		os.Exit(1)
	}
}
