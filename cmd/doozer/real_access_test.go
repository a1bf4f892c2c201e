package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill/cluster"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/keys"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// TestRealAccess creates, extends and deletes the rule of an identity. When add
// returns, the identity has the rights of the rule on every node. When rm returns,
// the identity has no rights on any node.
func TestRealAccess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, admin := startKeyed(t, 3)
	web, ops := filepath.Join(dir, "web.key"), filepath.Join(dir, "ops.key")
	as := map[string]string{"admin": admin, "web": web, "ops": ops, "plain": c.Node("a").Addr()}
	const denied = `denied: web may not `
	for _, s := range []struct {
		who string
		step
	}{
		{"admin", step{line: "set /s/x secret", stdout: `\d+\n`}},
		{"admin", step{line: "access add web --read /app/** --write /app/web/* --out " + web, stdout: `\d+\n`}},
		{"web", step{line: "set /app/web/a x", stdout: `\d+\n`}},
		{"web", step{line: "get /app/web/a", stdout: "x"}},
		{"web", step{line: "log /app/web/a", stdout: `\d+ .* web  set .*`}},
		{"web", step{line: "self", stdout: `.*identity: +web\n.*`}},
		{"web", step{line: "get /s/x", status: 2, stderr: `doozer: get /s/x: ` + denied + `read it; it may: read /app/\*\*, write /app/web/\*\n`}},
		{"web", step{line: "find /**", status: 2, stderr: `.*` + denied + `read all of it.*`}},
		{"web", step{line: "set /app/a x", status: 2, stderr: `.*` + denied + `write it.*`}},
		{"web", step{line: "access add me --admin --token", status: 2, stderr: `.*denied.*`}},
		{"plain", step{line: "rev", status: 2, stderr: `.*this cluster requires a key.*`}},

		{"admin", step{line: "access ls", stdout: `NAME  PROOFS  MAY\nweb        1  read /app/\*\*, write /app/web/\*\n`}},
		{"admin", step{line: "access show web", stdout: `read   /app/\*\*\nwrite  /app/web/\*\nkey    sha256:\S{43}\n`}},
		{"admin", step{line: "access show none", status: 3}},
		{"admin", step{line: "access can web write /app/web/b"}},
		{"admin", step{line: "access can web write /app/b", status: 1, stderr: `doozer: can web: web may not write it; it may: .*\n`}},
		{"admin", step{line: "access can web read /app/*"}},
		{"admin", step{line: "access can web write /app/*", status: 64}},
		{"admin", step{line: "access add web --write /app/b", stdout: `\d+\n`}},
		{"admin", step{line: "access add web --write /app/b --out " + web, stdout: `\d+\n`}}, // no change
		{"admin", step{line: "access add web --write /app/b --out " + ops, status: 64, stderr: `.*no key is created .*: add --new-key\n.*`}},
		{"web", step{line: "set /app/b x", stdout: `\d+\n`}},

		{"admin", step{line: "access add web", status: 64, stderr: `doozer: add web: web already has a rule: .*`}},
		{"admin", step{line: "access add web --read app", status: 64, stderr: `doozer: add web: line 5: read: .*write a path, or a glob such as /app/\*\*\n.*`}},
		{"admin", step{line: "access add a/b", status: 64, stderr: `doozer: add: "a/b" is no name for an identity.*`}},
		{"admin", step{line: "access add api --read / --out " + web, status: 2, stderr: `.*file exists\n`}},
		{"admin", step{line: "access show api", status: 3}},
		{"admin", step{line: "set /ctl/access/web 'reed /a'", status: 2, stderr: `.*was left as it is: line 1: "reed" is unknown.*`}},

		{"admin", step{line: "access add ops --admin --out " + ops, stdout: `\d+\n`}},
		{"ops", step{line: "access rm ops", status: 2, stderr: `.*the last admin can't remove itself: add another first.*`}},
		{"ops", step{line: "access rm web -m lost", stdout: `\d+\n`}},
		{"web", step{line: "get /app/web/a", status: 2, stderr: `.*this cluster does not know the key.*`}},
	} {
		s.check(t, as[s.who])
	}
	if info, err := os.Stat(web); err != nil || info.Mode() != 0o600 {
		t.Errorf("key file: %v, %v", info, err)
	}
	tokens(t, c, admin)
}

// tokens checks that a program without a client certificate, such as grpcurl, is
// identified by its token.
func tokens(t *testing.T, c *cluster.Cluster, admin string) {
	inv := doozerAt(admin, "", clitest.Words(t, "access add tool --read /s/* --token")...)
	token := strings.TrimSpace(inv.Stdout.String())
	if inv.Status != 0 || len(token) < 26 {
		t.Fatalf("status %d, %q, %s", inv.Status, token, &inv.Stderr)
	}
	creds, err := credentials.NewClientTLSFromFile(admin, keys.AnyNode) // a key file contains PEM certificates
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient(c.Node("b").Addr(), grpc.WithTransportCredentials(creds))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx := metadata.AppendToOutgoingContext(context.Background(), "authorization", "Bearer "+token)
	f, err := doozerpb.NewDoozerClient(conn).Get(ctx, &doozerpb.GetRequest{Path: "/s/x"})
	if err != nil || string(f.File.Value) != "secret" {
		t.Errorf("with a token: %v, %v", f, err)
	}
	if _, err = doozerpb.NewDoozerClient(conn).Get(context.Background(), &doozerpb.GetRequest{Path: "/s/x"}); err == nil {
		t.Error("a file can be read without a token")
	}
}
