package etcd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/reflect/protoreflect"

	ourpb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	ourtypes "github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	ourelection "github.com/doozer-store/doozer/internal/etcdapi/v3electionpb"
	ourlock "github.com/doozer-store/doozer/internal/etcdapi/v3lockpb"
)

// TestAPIMessages checks that internal/etcdapi has all methods of etcd, and that their
// messages have etcd's encodings.
func TestAPIMessages(t *testing.T) {
	ours := methodsOf(new(ourpb.PutRequest), new(ourlock.LockRequest), new(ourelection.LeaderKey))
	theirs := methodsOf(new(etcdserverpb.PutRequest), new(v3lockpb.LockRequest), new(v3electionpb.LeaderKey))
	for name, want := range theirs {
		got := ours[name]
		if got == nil {
			t.Errorf("method %s is missing", name)
			continue
		}
		if got.IsStreamingClient() != want.IsStreamingClient() || got.IsStreamingServer() != want.IsStreamingServer() {
			t.Errorf("method %s streams in other directions than etcd's", name)
		}
		if got.Input().Name() == "Unsupported" {
			continue
		}
		if diff := cmp.Diff(encodingOf(want), encodingOf(got)); diff != "" {
			t.Errorf("the messages of %s differ (-etcd +doozer):\n%s", name, diff)
		}
	}
}

// etcdName returns the full name that d has in etcd.
func etcdName(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()), "doozer.")
}

// methodsOf returns the methods of the files that define the messages.
func methodsOf(messages ...protoreflect.ProtoMessage) map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	for _, m := range messages {
		services := m.ProtoReflect().Descriptor().ParentFile().Services()
		for i := range services.Len() {
			methods := services.Get(i).Methods()
			for j := range methods.Len() {
				all[etcdName(methods.Get(j))] = methods.Get(j)
			}
		}
	}
	return all
}

// encodingOf describes each field that can occur in the messages of m.
func encodingOf(m protoreflect.MethodDescriptor) map[string]string {
	fields := map[string]string{"request": etcdName(m.Input()), "response": etcdName(m.Output())}
	describeFields(fields, m.Input())
	describeFields(fields, m.Output())
	return fields
}

func describeFields(fields map[string]string, m protoreflect.MessageDescriptor) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		name := etcdName(f)
		if fields[name] != "" {
			continue // transactions contain transactions
		}
		fields[name] = fmt.Sprintf("%v %v %s = %d", f.Cardinality(), f.Kind(), f.JSONName(), f.Number())
		if oneof := f.ContainingOneof(); oneof != nil {
			fields[name] += " in " + etcdName(oneof)
		}
		if enum := f.Enum(); enum != nil {
			for j := range enum.Values().Len() {
				value := enum.Values().Get(j)
				fields[name] += fmt.Sprintf(" %s=%d", value.Name(), value.Number())
			}
		}
		if inner := f.Message(); inner != nil {
			fields[name] += " of " + etcdName(inner)
			describeFields(fields, inner)
		}
	}
}

// TestAPITexts compares the errors and metadata keys. The text of an error includes its code.
func TestAPITexts(t *testing.T) {
	for _, row := range []struct{ ours, theirs any }{
		{ourtypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameGRPC},
		{ourtypes.MetadataRequireLeaderKey, rpctypes.MetadataRequireLeaderKey},
		{ourtypes.MetadataHasLeader, rpctypes.MetadataHasLeader},
		{ourtypes.ErrCompacted, rpctypes.ErrCompacted},
		{ourtypes.ErrNoLeader, rpctypes.ErrNoLeader},
		{ourtypes.ErrGRPCEmptyKey, rpctypes.ErrGRPCEmptyKey},
		{ourtypes.ErrGRPCKeyNotFound, rpctypes.ErrGRPCKeyNotFound},
		{ourtypes.ErrGRPCValueProvided, rpctypes.ErrGRPCValueProvided},
		{ourtypes.ErrGRPCLeaseProvided, rpctypes.ErrGRPCLeaseProvided},
		{ourtypes.ErrGRPCTooManyOps, rpctypes.ErrGRPCTooManyOps},
		{ourtypes.ErrGRPCDuplicateKey, rpctypes.ErrGRPCDuplicateKey},
		{ourtypes.ErrGRPCInvalidSortOption, rpctypes.ErrGRPCInvalidSortOption},
		{ourtypes.ErrGRPCCompacted, rpctypes.ErrGRPCCompacted},
		{ourtypes.ErrGRPCFutureRev, rpctypes.ErrGRPCFutureRev},
		{ourtypes.ErrGRPCNoSpace, rpctypes.ErrGRPCNoSpace},
		{ourtypes.ErrGRPCLeaseNotFound, rpctypes.ErrGRPCLeaseNotFound},
		{ourtypes.ErrGRPCLeaseExist, rpctypes.ErrGRPCLeaseExist},
		{ourtypes.ErrGRPCLeaseTTLTooLarge, rpctypes.ErrGRPCLeaseTTLTooLarge},
		{ourtypes.ErrGRPCRequestTooLarge, rpctypes.ErrGRPCRequestTooLarge},
		{ourtypes.ErrGRPCRequestTooManyRequests, rpctypes.ErrGRPCRequestTooManyRequests},
		{ourtypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCUserEmpty},
		{ourtypes.ErrGRPCAuthFailed, rpctypes.ErrGRPCAuthFailed},
		{ourtypes.ErrGRPCPermissionDenied, rpctypes.ErrGRPCPermissionDenied},
		{ourtypes.ErrGRPCAuthNotEnabled, rpctypes.ErrGRPCAuthNotEnabled},
		{ourtypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCInvalidAuthToken},
		{ourtypes.ErrGRPCNoLeader, rpctypes.ErrGRPCNoLeader},
		{ourtypes.ErrGRPCStopped, rpctypes.ErrGRPCStopped},
		{ourtypes.ErrGRPCTimeout, rpctypes.ErrGRPCTimeout},
	} {
		if fmt.Sprint(row.ours) != fmt.Sprint(row.theirs) {
			t.Errorf("doozer has %q, want etcd's %q", row.ours, row.theirs)
		}
	}
}
