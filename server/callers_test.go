package server

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/store"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// othersSession and othersEntry are the files with which another identity holds the
// lock x.
const (
	othersSession = "/session/s"
	othersEntry   = "/lock/x/e/s-1"
)

// caller is a kind of caller. It presents the token "secret" if it has a rule.
type caller struct {
	rule  string
	until time.Duration            // from now, when the token expires; 0 means never
	token string                   // replaces the token of the rule
	basic bool                     // over HTTP, the token is a password
	shown access.ProvenCredentials // by its connection

	// may implements its rights as simply as possible. It is nil for a caller without rights.
	may func(need, what string) bool
	// operator lists the methods of the Operator service that it may call.
	operator string
}

func callers() map[string]caller {
	const all = "Join Wish Who Backup"
	anything := func(string, string) bool { return true }
	node := func(member bool) access.ProvenCredentials {
		return access.ProvenCredentials{Founder: "node b", IsMember: func() bool { return member }}
	}
	return map[string]caller{
		"lines":         {rule: webRule, may: webMay, operator: "Who"},
		"exceptions":    {rule: pageRule, may: pageMay, operator: "Who Backup"},
		"lock":          {rule: "lock x", may: lockMay, operator: "Who"},
		"all files":     {rule: "write /**", may: allFilesMay, operator: "Who Backup"},
		"admin":         {rule: "admin", may: anything, operator: all},
		"expires later": {rule: webRule, until: time.Hour, basic: true, may: webMay, operator: "Who"},
		"expired":       {rule: "admin", until: -time.Hour},
		"unknown token": {rule: "admin", token: "guess", basic: true},
		"no token":      {},
		"member":        {shown: node(true), may: anything, operator: all},
		"former member": {shown: node(false), operator: "Join Who"},
	}
}

// lockMay implements the rule "lock x". Whether a write of othersSession or othersEntry
// is rejected or fails depends on its conditions.
func lockMay(need, what string) bool {
	switch need {
	case "write":
		return what == "/lock/x/conf" || what == othersSession || what == othersEntry
	case "below":
		return strings.HasPrefix(what, "/lock/x/")
	}
	return strings.HasPrefix(what, "/lock/x/") || strings.HasPrefix(what, "/session/")
}

// allFilesMay implements the rule "write /**", which excludes rules and limits.
func allFilesMay(need, what string) bool { return need != "write" || !strings.HasPrefix(what, "/ctl/") }

// start starts a node with some files, and connects to it as c.
func (c caller) start(t *testing.T) testCaller {
	n := startOn(t, quota.Limits{}, bufconn.Listen(1<<20), func(cfg *Config) {
		cfg.Credentials.Identify = func(credentials.AuthInfo) access.ProvenCredentials { return c.shown }
	})
	// No request deletes /app/z and /s/z, so /app and /s remain directories.
	for _, path := range []string{"/app/r/x", "/app/w/x", "/app/z", "/s/x", "/s/y", "/s/z", othersSession, othersEntry} {
		n.set(t, path, "v")
	}
	token := ""
	if c.rule != "" {
		token = "secret"
		line := "token " + access.HashToken(token)
		if c.until != 0 {
			line += " until " + time.Now().Add(c.until).UTC().Format(time.RFC3339)
		}
		rule := store.Op{Path: access.Dir + "/caller", Value: []byte(line + "\n" + c.rule)}
		if r := n.apply(t, store.Command{Kind: store.System, Ops: []store.Op{rule}}); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	if c.token != "" {
		token = c.token
	}
	conn := n.from(token)
	conn.basic = c.basic
	return conn
}

// expects returns whether c has all rights in asked. If undecided is set, the request
// may be rejected nevertheless.
func (c caller) expects(asked map[string]bool) (may, undecided bool) {
	may = c.may != nil
	for need := range asked {
		need, what, _ := strings.Cut(need, " ")
		may = may && c.may(need, what)
	}
	return may, c.rule == "lock x" && (asked["write "+othersSession] || asked["write "+othersEntry])
}

// TestEveryMethodChecks sends random requests in every way and as every kind of
// caller. It compares the rejections with needs and with the caller's may.
func TestEveryMethodChecks(t *testing.T) {
	for name, c := range callers() {
		t.Run(name, func(t *testing.T) {
			if name != "lines" && name != "no token" {
				need.Slow(t)
			}
			t.Parallel()
			rounds := 150
			if c.may == nil || c.may("write", store.LimitsFile) {
				rounds = 40 // all or nothing is rejected, whatever the request contains
			}
			conn := c.start(t)
			held := heldRevs(conn.n)
			denied := c.checkRequests(t, conn, rounds)
			if c.may != nil && c.may("write", "/s/x") {
				return // the caller may change nearly everything
			}
			if now := heldRevs(conn.n); now != held {
				t.Errorf("the lock of another identity was changed: revs %v, before %v", now, held)
			}
			for _, m := range requestsOf() {
				name := string(m.Name())
				if c.may != nil && !strings.Contains("Get Stat Set Del Txn List Log Watch Await", name) {
					continue // its requests name no files
				}
				if denied[name+" by call"] < 10 || overHTTP[name] && denied[name+" by HTTP"] < 3 {
					t.Errorf("%s had too few rejections, so the test proves little: %v", name, denied)
				}
			}
		})
	}
}

// checkRequests sends random requests of each method. It returns the number of
// rejections by method and way.
func (c caller) checkRequests(t *testing.T, conn testCaller, rounds int) map[string]int {
	const seed = 24
	r := rand.New(rand.NewPCG(seed, 0))
	ctx := testContext(t)
	denied := map[string]int{}
	for range rounds {
		for _, m := range requestsOf() {
			req, asked := newRequest(r, m)
			may, undecided := c.expects(asked)
			for name, by := range sendFuncs {
				answers, code := by(ctx, conn, m, proto.Clone(req))
				ill := code == doozerpb.Code_BAD_REQUEST || code == doozerpb.Code_READ_ONLY || code == doozerpb.Code_NOENT && m.Name() == "Stat"
				if code == doozerpb.Code_DENIED {
					denied[string(m.Name())+" by "+name]++
				}
				if code == doozerpb.Code_DENIED && may && !undecided || code >= 0 && code != doozerpb.Code_DENIED && !may && !ill {
					t.Fatalf("seed %d: %s by %s: %v returned %v with code %v, allowed: %v", seed, m.Name(), name, req, answers, code, may)
				}
			}
		}
	}
	return denied
}

// heldRevs returns the revs of othersSession and othersEntry, or 0 for a missing file.
func heldRevs(n *node) (revs [2]int64) {
	n.machine.View(func(st *store.Store) {
		for i, path := range []string{othersSession, othersEntry} {
			if e, err := st.Get(path, 0); err == nil {
				revs[i] = e.Rev
			}
		}
	})
	return revs
}

// TestEveryOperatorMethodChecks calls each method of the Operator service as every kind
// of caller.
func TestEveryOperatorMethodChecks(t *testing.T) {
	all := doozerpb.File_doozer_v1_operator_proto.Services().ByName("Operator").Methods()
	for name, c := range callers() {
		conn := c.start(t)
		for i := range all.Len() {
			m := all.Get(i)
			_, code := byCall(testContext(t), conn, m, emptyRequest(t, m))
			if may := strings.Contains(c.operator, string(m.Name())); may == (code == doozerpb.Code_DENIED) {
				t.Errorf("%s as %q: code %v, allowed: %v", m.Name(), name, code, may)
			}
		}
	}
}

func emptyRequest(t *testing.T, m protoreflect.MethodDescriptor) proto.Message {
	kind, err := protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName())
	if err != nil {
		t.Fatal(err)
	}
	return kind.New().Interface()
}
