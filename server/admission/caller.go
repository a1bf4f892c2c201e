package admission

import (
	"context"
	"encoding/base64"
	"net"
	"path"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/internal/format/errcode"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/audit"
	"github.com/doozer-store/doozer/server/quota"
)

// Caller returns the caller of an RPC. In a cluster without keys, the caller is
// identified by its address and has all rights that such a cluster grants.
func (ac *Controller) Caller(ctx context.Context) access.Caller {
	addr := ""
	p, ok := peer.FromContext(ctx)
	if ok && p.Addr != nil {
		addr = p.Addr.String()
	}
	if ac.cfg.Identify == nil {
		return access.OpenCaller(addr)
	}
	if !ok {
		return access.Caller{}
	}
	return access.NewCaller(addr, ac.provenCredentials(p.AuthInfo), bearer(ctx))
}

// Permit returns the rights of an RPC's caller, by the rules that this node has applied.
func (ac *Controller) Permit(ctx context.Context) access.Permit {
	return ac.cfg.Machine.Permit(ac.Caller(ctx))
}

// ShareOf returns the share of an RPC's caller.
func (ac *Controller) ShareOf(ctx context.Context) *quota.Share {
	if !ac.HasKeys() {
		return ac.cfg.Shares.Of(access.Permit{})
	}
	permit := ac.Permit(ctx)
	if permit.CheckKnown() != nil {
		return ac.cfg.Shares.Unidentified
	}
	return ac.cfg.Shares.Of(permit)
}

// bearer returns the secret in the RPC's metadata: "authorization: Bearer SECRET".
func bearer(ctx context.Context) string {
	for _, v := range metadata.ValueFromIncomingContext(ctx, "authorization") {
		if t := Token(v); t != "" {
			return t
		}
	}
	return ""
}

// Token returns the secret in an Authorization header, or "". Programs that support
// only user names and passwords send the token as the password. The user name is
// then ignored.
func Token(header string) string {
	scheme, secret, _ := strings.Cut(header, " ")
	secret = strings.TrimSpace(secret)
	switch strings.ToLower(scheme) {
	case "bearer":
		return secret
	case "basic":
		pair, err := base64.StdEncoding.DecodeString(secret)
		if err != nil {
			return ""
		}
		_, password, _ := strings.Cut(string(pair), ":")
		return password
	}
	return ""
}

// notice returns a Notice with the caller's address, key and identity, as far as
// they are known.
func (ac *Controller) notice(addr net.Addr, info credentials.AuthInfo, token string) audit.Notice {
	var n audit.Notice
	if addr != nil {
		n.Address = addr.String()
	}
	if ac.cfg.Identify != nil && info != nil {
		proven := ac.provenCredentials(info)
		n.Key = proven.Key
		n.Identity = ac.cfg.Machine.Permit(access.NewCaller(n.Address, proven, token)).Author()
	}
	return n
}

// recordUse audits the first call of an identity from a host. The notice of the
// connection does not name a caller that presents a token, and calls on the web
// port have no such notice.
func (ac *Controller) recordUse(ctx context.Context, identity string) {
	if !ac.cfg.Audit.HasAuditLog() {
		return
	}
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return
	}
	host, _, err := net.SplitHostPort(p.Addr.String())
	if err != nil {
		host = p.Addr.String()
	}
	if ac.cfg.Audit.FirstUse(identity, host) {
		ac.cfg.Audit.Record("use", ac.notice(p.Addr, p.AuthInfo, bearer(ctx)))
	}
}

// RecordDenial counts, logs and audits a call that the access rules rejected.
//
// It leaves out the reads with which doozer's own clients find out how far their rights go.
// To read a path as both a file and a directory, a client asks for two globs, and most rules
// cover only one of them. And a session looks for the files of dead programs wherever it may.
func (ac *Controller) RecordDenial(ctx context.Context, call, path string) {
	permit := ac.Permit(ctx)
	if takesGlob(call) && permit.IsFileOrDirProbe(path) || call == "list" && permit.IsSweep(path) {
		return
	}
	var n audit.Notice
	if p, ok := peer.FromContext(ctx); ok {
		n = ac.notice(p.Addr, p.AuthInfo, bearer(ctx))
	}
	n.Call, n.Path = call, path
	ac.cfg.Audit.Refused(n)
}

// takesGlob reports whether a call of that name reads the files of a glob.
func takesGlob(call string) bool {
	return call == "list" || call == "log" || call == "watch" || call == "rev"
}

// recordIfDenied calls RecordDenial if err, the error of an RPC, is DENIED.
func (ac *Controller) recordIfDenied(ctx context.Context, method string, err error) {
	if status.Code(err) != codes.PermissionDenied {
		return
	}
	if e := errcode.Detail(err); e == nil || e.Code == doozerpb.Code_DENIED {
		ac.RecordDenial(ctx, strings.ToLower(path.Base(method)), e.GetPath())
	}
}
