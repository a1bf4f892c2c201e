// Package test checks properties of the whole tree.
package test

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"strings"
	"testing"
)

const module = "github.com/doozer-store/doozer"

// layer lists the packages of this module that a package may import, and the
// reason. A path that ends in /... includes all packages below it.
type layer struct {
	path      string
	mayImport []string
	reason    string
}

var layers = []layer{
	{"proto", nil, "the wire format depends on nothing"},
	{"proto/peerpb", nil, "the wire format depends on nothing"},
	{"store", nil, "store is deterministic: the same commands give the same bytes on every node"},
	{"consensus/wal", []string{"internal/wholefile"}, "the log stores raft's entries and knows no higher layer"},
	{"consensus/wal/faultfs", []string{"consensus/wal"}, "a file system for tests of the log"},
	{"consensus/checkpoint", []string{"internal/wholefile"}, "a checkpoint stores records and an index without interpreting them"},
	{"consensus", nil, "consensus declares the interfaces that it needs; it has no code for files, disks or networks"},
	{"consensus/members", []string{"consensus"}, "membership decisions need no I/O, so the controller and the simulation can share them"},
	{"consensus/transport", []string{"proto/peerpb"}, "boot connects the parts of a node; they don't import each other"},
	{"internal/wholefile", nil, "it replaces files atomically, whatever they contain"},
	{"internal/livestate", nil, "it classifies paths, which all programs can see"},
	{"internal/memory", nil, "a node limits its store, and doozerd its heap"},
	{"internal/sleep", nil, "any package may have to wait"},
	{"internal/runqueue", nil, "nodes and clients both ask whether their own process is behind"},
	{"internal/timing", nil, "owners, guards and waiters must agree on the times of a session"},
	{"internal/man", nil, "its callers pass the commands that it documents"},
	{"internal/keys", []string{"internal/wholefile"}, "clients and servers both use keys, so keys depend on neither"},
	{"internal/backup", []string{"internal/wholefile"}, "nodes, clients and doozerd share the backup format, so it depends on none of them"},
	{"internal/txnjson", nil, "the command line and the HTTP API share the format, so it depends on neither"},
	{"client/internal/pipe", []string{"proto"}, "it sends calls to one node, and decides nothing about the others"},
	{"client/internal/route", []string{"client/internal/pipe", "internal/keys", "internal/runqueue", "proto"}, "it chooses a node without knowing the calls"},
	{"client", []string{"client/internal/pipe", "client/internal/route", "internal/keys", "proto"}, "a client needs only the protocol and its key"},
	{"client/fakestore", []string{"client", "store", "internal/sleep"}, "an in-memory store for tests of packages above client; it uses the real store to respond like a node"},
	{"client/archive", []string{"proto", "store", "client", "internal/backup", "internal/wholefile", "internal/sleep"}, "an archiver is an ordinary client; a store replays what it archived"},
	{"client/session/sessiontest", []string{"client/fakestore", "client/session"}, "sessions for tests of packages above client/session"},
	{"client/session", []string{"client", "internal/timing"}, "a recipe is an ordinary client; the other recipes build on sessions"},
	{"client/session/line", []string{"client", "client/session", "internal/sleep", "internal/timing"}, "the queue that locks and elections share is below both"},
	{"client/internal/leader", []string{"client/session/line"}, "elections in Go and over HTTP share the format of the leader's file"},
	{"client/session/web", []string{"client", "client/internal/leader", "client/internal/owned", "client/registry", "client/session", "client/session/line", "proto", "internal/timing"}, "it uses the recipes for HTTP clients, as an ordinary client of the store"},
	{"client/lock", []string{"client", "client/session", "client/session/line"}, "recipes don't import each other"},
	{"client/election", []string{"client", "client/internal/leader", "client/session", "client/session/line"}, "recipes don't import each other"},
	{"client/internal/owned", []string{"client", "client/session", "client/session/line", "internal/livestate", "internal/sleep"}, "files that are deleted with their session; registrations and barriers share them"},
	{"client/registry", []string{"client", "client/internal/owned", "client/session", "client/session/line"}, "recipes don't import each other"},
	{"client/registry/grpcresolver", []string{"client/registry", "client/session"}, "only programs that dial services by name need grpc's resolver"},
	{"client/once", []string{"client", "client/internal/owned", "client/session", "client/session/line", "client/lock", "client/election"}, "it selects one of many by a lock or an election"},
	{"client/queue", []string{"client", "client/internal/owned", "client/session", "client/session/line", "client/lock"}, "workers queue, and one of them holds the keeper's lock"},
	{"client/barrier", []string{"client", "client/internal/owned", "client/session", "client/session/line"}, "recipes don't import each other"},
	{"client/flags", []string{"client", "client/internal/owned", "client/internal/saved", "client/session", "client/session/line"}, "recipes don't import each other"},
	{"client/sequence", []string{"client", "client/internal/owned", "client/session", "client/session/line"}, "it needs no session, but shares names and the store's methods with recipes that do"},
	{"client/internal/saved", []string{"internal/wholefile"}, "it writes local files atomically, whatever they contain"},
	{"client/ring", []string{"client", "client/internal/saved"}, "a recipe is an ordinary client"},
	{"client/failover/internal/process", nil, "it finds a Redis process and doesn't depend on groups"},
	{"client/failover/internal/wait", nil, "it waits for events and doesn't depend on groups"},
	{"client/failover", []string{"client", "client/session", "client/failover/internal/wait"}, "the decisions do no I/O to Redis, so their tests need none"},
	{"client/failover/replica", []string{"client/failover/internal/wait"}, "the replication protocol doesn't depend on groups"},
	{"client/failover/redistest", []string{"test/loopback", "test/need"}, "it runs Redis for tests and doesn't depend on groups"},
	{"client/failover/internal/promise", []string{"client", "client/failover", "client/failover/internal/wait", "client/failover/replica", "client/session"}, "the promises between agents don't depend on the agent that makes them"},
	{"client/failover/agent", []string{"client", "client/session", "client/failover", "client/failover/replica", "client/failover/internal/process", "client/failover/internal/promise", "client/failover/internal/wait"}, "the agent applies the decisions to a Redis; its caller connects it to the ports that use its view"},
	{"client/failover/agents", []string{"client", "client/session", "client/failover", "client/failover/agent", "client/failover/sentinel", "client/failover/web", "client/failover/internal/wait"}, "it starts agents and ports, and connects them"},
	{"client/failover/redisdial", []string{"client", "client/session", "client/failover"}, "it needs only the view of a group"},
	{"client/failover/sentinel", []string{"client", "client/session", "client/failover"}, "it needs only the view of a group"},
	{"client/failover/viewtest", []string{"client/failover", "test/need"}, "a view that tests control, for packages above views"},
	{"client/failover/web", []string{"client", "client/session", "client/failover"}, "it needs only the view of a group"},
	{"server/access", []string{"store"}, "it decides about access without depending on connections or requests"},
	{"server/history", []string{"proto", "proto/peerpb", "store", "consensus/checkpoint", "consensus/members"}, "it decides which history serves without connections, so nodes and the simulation can share it"},
	{"server/state", []string{"server/access", "store", "consensus", "consensus/checkpoint", "internal/backup"}, "it holds and restores the state of a node without serving it"},
	{"server/wire", []string{"proto", "store", "consensus"}, "it converts requests and results without performing requests"},
	{"server/audit", []string{"store"}, "any port of a node can record callers"},
	{"server/quota", []string{"proto", "server/access", "server/audit", "server/state", "server/wire"}, "it counts what callers use, whatever they do with it"},
	{"server/gate", []string{"internal/runqueue", "proto", "server/access", "server/audit", "server/quota", "server/state", "server/wire"}, "it admits callers without knowing what the methods do"},
	{"server/watch", []string{"internal/sleep", "proto", "server/access", "server/quota", "server/state", "server/wire", "store"}, "it notifies clients without knowing the other calls"},
	{"server", []string{"proto", "server/access", "server/audit", "server/gate", "server/quota", "server/state", "server/watch", "server/wire", "store", "consensus", "internal/backup"}, "the server is gRPC on top of state and consensus"},
	{"server/web", nil, "its caller passes the pages of the web listener"},
	{"server/page", nil, "the page is static files; it reads the store through the HTTP API, like any browser"},
	{"clients", nil, "the clients for other languages are static files"},
	{"server/address", nil, "it parses addresses, without connections"},
	{"server/ctl", []string{"consensus", "consensus/members", "store"}, "it describes files, without I/O"},
	{"server/datadir", []string{"internal/wholefile", "proto/peerpb", "server/address", "server/history"}, "nodes and restores share data directories"},
	{"server/restore", []string{"client/archive", "consensus", "consensus/checkpoint", "consensus/wal", "internal/backup", "internal/wholefile", "server/address", "server/ctl", "server/datadir", "server/history", "server/state", "store", "server/access"}, "a restore creates a data directory, and starts no node"},
	{"server/boot", []string{"clients", "client", "client/archive", "client/session", "client/session/web", "proto", "proto/peerpb", "store", "consensus", "consensus/wal", "consensus/checkpoint", "consensus/members", "consensus/transport", "internal/keys", "internal/backup", "internal/memory", "internal/wholefile", "server", "server/access", "server/audit", "server/gate", "server/history", "server/httpapi", "server/page", "server/quota", "server/state", "server/web", "server/address", "server/ctl", "server/datadir", "server/restore"}, "only boot knows all parts of a server"},
	{"server/httpapi", []string{"proto", "internal/txnjson"}, "the HTTP API calls the server's methods and has no other access to the store"},
	{"cmd/doozerd", []string{"internal/keys", "internal/man", "internal/memory", "internal/wholefile", "server/boot", "server/datadir", "server/restore"}, "the program starts nodes through boot, and creates the data directories of restored ones"},
	{"cmd/doozer", []string{"client", "internal/man", "cmd/doozer/..."}, "the program only combines the verbs"},
	{"cmd/doozer/cli", []string{"client", "client/session", "internal/keys", "internal/sleep", "internal/timing"}, "code that all verbs share doesn't depend on any of them"},
	{"cmd/doozer/clitest", []string{"client", "proto", "cmd/doozer/cli", "internal/sleep", "test/memnet", "test/watches", "test/output"}, "it runs the verbs that a test passes"},
	{"cmd/doozer/tree", []string{"client"}, "the verbs decide what it does with directories"},
	{"cmd/doozer/archive", []string{"client", "client/archive", "internal/livestate", "internal/wholefile", "cmd/doozer/cli", "cmd/doozer/tree"}, "groups of verbs don't import each other"},
	{"cmd/doozer/runner", []string{"client/session", "cmd/doozer/cli", "internal/timing"}, "verbs of several groups run commands"},
	{"cmd/doozer/files", []string{"client", "internal/txnjson", "cmd/doozer/cli", "cmd/doozer/tree", "cmd/doozer/runner"}, "groups of verbs don't import each other"},
	{"cmd/doozer/cluster", []string{"client", "internal/keys", "cmd/doozer/cli"}, "groups of verbs don't import each other"},
	{"cmd/doozer/hold", []string{"client", "client/session/...", "client/lock", "client/election", "cmd/doozer/cli", "cmd/doozer/runner"}, "groups of verbs don't import each other"},
	{"cmd/doozer/access", []string{"client", "internal/keys", "server/access", "store", "cmd/doozer/cli"}, "it reads rules with the nodes' own code"},
	{"cmd/doozer/backup", []string{"client", "internal/backup", "cmd/doozer/cli"}, "groups of verbs don't import each other"},
	{"cmd/doozer/ring", []string{"client", "client/ring", "cmd/doozer/cli"}, "groups of verbs don't import each other"},
	{"cmd/doozer/services", []string{"client", "client/session/...", "client/registry", "client/once", "client/queue", "client/barrier", "client/sequence", "client/flags", "cmd/doozer/cli", "cmd/doozer/runner", "client/lock"}, "groups of verbs don't import each other"},
	{"cmd/doozer/render", []string{"client", "client/registry", "cmd/doozer/cli", "cmd/doozer/runner", "internal/wholefile"}, "groups of verbs don't import each other"},
	{"cmd/doozer/redis", []string{"client", "client/session/...", "client/failover/...", "cmd/doozer/cli"}, "groups of verbs don't import each other"},
	{"cmd/doozer/firedrill", []string{"drill/...", "cmd/doozer/cli"}, "groups of verbs don't import each other"},
	{"drill/...", []string{"client/...", "proto", "internal/keys", "drill/..."}, "drills inject faults from outside and check only what users can see"},
	{"examples/...", []string{"client", "client/..."}, "an example is written like a user's program"},
	{"test/cluster/...", []string{"client", "proto", "drill/...", "test/cluster/..."}, "tests of processes check only what users can see"},
	{"test/failover/...", []string{"client", "client/...", "proto", "drill/...", "test/failover/..."}, "tests of processes check only what users can see"},
	{"test/child", []string{"server/boot", "test/need"}, "nodes and processes for the tests of any package"},
	{"test/loopback", nil, "addresses for the tests of any package"},
	{"test/clients", nil, "its tests run programs in other languages"},
	{"test/clients/godriver", []string{"client", "client/..."}, "a driver uses the client as a program does"},
	{"test/recipes", nil, "its tests check only what users of other programs can see"},
	{"test/memnet", nil, "a network for the tests of any package"},
	{"test/need", nil, "requirements of the tests of any package"},
	{"test/output", nil, "captured output for the tests of any package"},
	{"test/watches", []string{"proto"}, "watches of fake nodes, for the tests of any package"},
	{"test/sim", nil, "the simulation is part of its tests, which may import all parts of a node"},
	{"test/release", nil, "its tests check only what users of a release can see"},
	{"test/canary", nil, "it changes the source from outside; its tests run drills"},
	{"test", nil, "tests of the whole tree"},
}

type pkg struct {
	ImportPath string
	Imports    []string
}

// TestLayers checks the layers: imports point down, siblings don't import each
// other, and every package has a layer.
func TestLayers(t *testing.T) {
	for _, p := range listPackages(t) {
		path := strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
		r := layerOf(path)
		if r == nil {
			t.Errorf("%s has no layer: add it to test/layers_test.go", path)
			continue
		}
		for _, imported := range p.Imports {
			other, ok := strings.CutPrefix(imported, module+"/")
			if ok && !importAllowed(r, other) {
				t.Errorf("%s may not import %s: %s", path, other, r.reason)
			}
		}
	}
}

// TestStoreIsPure checks that store does not import packages that could make
// replicas differ.
func TestStoreIsPure(t *testing.T) {
	impure := map[string]string{
		"time": "time comes from the log", "os": "no I/O", "net": "no I/O", "math/rand": "no randomness", "math/rand/v2": "no randomness",
		"crypto/rand": "no randomness", "hash/maphash": "its seed differs in every process", "sync": "no goroutines", "context": "no goroutines",
	}
	for _, p := range listPackages(t) {
		if p.ImportPath != module+"/store" {
			continue
		}
		for _, i := range p.Imports {
			if why, bad := impure[i]; bad {
				t.Errorf("store imports %s: %s", i, why)
			}
		}
	}
}

func layerOf(path string) *layer {
	for i := range layers {
		if layers[i].path == path || matches(layers[i].path, path) {
			return &layers[i]
		}
	}
	return nil
}

func importAllowed(r *layer, other string) bool {
	for _, m := range r.mayImport {
		if m == other || matches(m, other) {
			return true
		}
	}
	return false
}

// matches reports whether pattern ends in /... and includes path.
func matches(pattern, path string) bool {
	prefix, ok := strings.CutSuffix(pattern, "/...")
	return ok && (path == prefix || strings.HasPrefix(path, prefix+"/"))
}

func listPackages(t *testing.T) []pkg {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Imports", module+"/...")
	out, err := cmd.Output()
	if err != nil {
		var e *exec.ExitError
		if errors.As(err, &e) {
			t.Fatalf("go list: %v\n%s", err, e.Stderr)
		}
		t.Fatal(err)
	}
	var pkgs []pkg
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p pkg
		if err := d.Decode(&p); err == io.EOF {
			return pkgs
		} else if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
}
