// Command typecheck checks that packages would compile for the system in GOOS and GOARCH. It
// compiles nothing, so it is much faster than go vet for a system that is not in the build cache.
//
//	typecheck [-test] PATTERN...
package main

import (
	"flag"
	"log"
	"os"

	"golang.org/x/tools/go/packages"
)

func main() {
	tests := flag.Bool("test", false, "check the tests too")
	flag.Parse()
	const fromSource = packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedSyntax | packages.NeedTypes
	list, err := packages.Load(&packages.Config{Mode: fromSource, Tests: *tests}, flag.Args()...)
	if err != nil {
		log.Fatal(err)
	}
	if packages.PrintErrors(list) > 0 {
		os.Exit(1)
	}
}
