// Package recipes runs the recipes of docs/integrations.md with the real
// programs. A test reads files and commands from the page, so the page can't be out
// of date. It only replaces addresses and directories (see page_test.go).
//
// It also runs the programs of docs/etcd.md and examples/etcd, and the locks for PHP and Java of
// docs/http.md.
//
// .ci/setup installs the programs: from Debian, and through ./install from
// conda-forge. Neither has Envoy, so its test checks only the rendered file.
//
// Each program that a test starts is stopped after the test.
package recipes
