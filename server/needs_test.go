package server

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/store"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// needs has the right that a field of a request requires: to read or write the path
// in it, or to read all files that match its glob or are below its directory. It is
// "" for fields that name no files. The tests fail if a field has no row.
var needs = map[string]string{
	"GetRequest.path": "read", "GetRequest.rev": "", "GetRequest.local": "",
	"StatRequest.path": "stat", "StatRequest.rev": "", "StatRequest.local": "",
	"SetRequest.path": "write", "SetRequest.value": "", "SetRequest.message": "",
	"DelRequest.path": "write", "DelRequest.message": "",
	"TxnRequest.message": "", "TxnRequest.max_delay_ms": "", "Condition.path": "read", "Op.path": "write", "Op.value": "", "Op.del": "",
	"If.kind": "", "If.rev": "", "WriteId.client": "", "WriteId.seq": "", "WriteId.ack": "",
	"ListRequest.dir": "below", "ListRequest.glob": "glob", "ListRequest.after": "", "ListRequest.limit": "",
	"ListRequest.rev": "", "ListRequest.local": "", "ListRequest.values": "",
	"ListRequest.partial": "", "ListRequest.gaps_only": "", "ListRequest.time": "",
	"LogRequest.glob": "glob", "LogRequest.from": "", "LogRequest.to": "", "LogRequest.limit": "",
	"LogRequest.local": "", "LogRequest.no_values": "", "LogRequest.thinned": "",
	"RevRequest.local": "", "RevRequest.limits": "", "RevRequest.glob": "glob",
	"AwaitRequest.glob": "glob", "AwaitRequest.before": "", "AwaitRequest.known": "", "AwaitRequest.wait_ms": "",
	"Few.before": "", "Few.at_most": "",
	"WatchRequest.glob": "glob", "WatchRequest.from": "", "WatchRequest.snapshot": "", "WatchRequest.progress_ms": "",
	"WatchRequest.local": "", "WatchRequest.no_resync": "", "WatchRequest.max_progress_ms": "",
	"WatchesRequest.close": "", "Open.id": "",
	"StatusRequest.ask_leader": "", "SelfRequest.rights": "",
	"Request.tag": "", "Request.timeout_ms": "",
}

// TestEveryFieldHasANeed checks the request messages of all methods, including
// nested messages.
func TestEveryFieldHasANeed(t *testing.T) {
	found := map[string]bool{}
	var walk func(protoreflect.MessageDescriptor)
	seen := map[protoreflect.FullName]bool{}
	walk = func(m protoreflect.MessageDescriptor) {
		if seen[m.FullName()] {
			return
		}
		seen[m.FullName()] = true
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			if f.Message() != nil {
				walk(f.Message())
				continue
			}
			name := fieldName(f)
			found[name] = true
			if _, ok := needs[name]; !ok {
				t.Errorf("%s has no row in needs: which right does a request with this field require?", name)
			}
		}
	}
	for _, m := range methods() {
		walk(m.Input())
	}
	for name := range needs {
		if !found[name] {
			t.Errorf("%s has a row in needs but is not a field of a request", name)
		}
	}
}

// TestEveryMethodHasAnEntry checks the methods of all services, including health
// and reflection.
func TestEveryMethodHasAnEntry(t *testing.T) {
	n := start(t, quota.Limits{})
	next := func(context.Context, any) (any, error) { return nil, nil }
	for service, info := range n.grpc.GetServiceInfo() {
		for _, m := range info.Methods {
			name := "/" + service + "/" + m.Name
			if _, err := n.admission.Unary(testContext(t), nil, &grpc.UnaryServerInfo{FullMethod: name}, next); err != nil {
				t.Errorf("%s has no row in entries: who may call it? %v", name, err)
			}
		}
	}
}

func fieldName(f protoreflect.FieldDescriptor) string {
	return string(f.ContainingMessage().Name()) + "." + string(f.Name())
}

func methods() (list []protoreflect.MethodDescriptor) {
	all := doozerpb.File_doozer_v1_doozer_proto.Services().ByName("Doozer").Methods()
	for i := range all.Len() {
		list = append(list, all.Get(i))
	}
	return list
}

// webRule has the rights of the identity "web" in the tests below. webMay
// implements the same rights as simply as possible, for the paths and globs in the
// tests' requests.
const webRule = "read /app/**\nread /s\nwrite /app/w/**" // /s is a directory, whose content web must not learn

func webMay(need, what string) bool {
	switch need {
	case "read":
		return what == "/s" || strings.HasPrefix(what, "/app/")
	case "write":
		return strings.HasPrefix(what, "/app/w/")
	case "stat", "below":
		return what == "/app" || strings.HasPrefix(what, "/app/")
	case "glob":
		return strings.HasPrefix(what, "/app/")
	}
	return true
}

// pageRule has the rights of the identity "page", which may read all files with
// exceptions. pageMay implements them like webMay.
const pageRule = "read /**\nexcept /s/**\nexcept /ctl/access/**"

func pageMay(need, what string) bool {
	excepted := strings.HasPrefix(what, "/s/") || strings.HasPrefix(what, "/ctl/access/")
	switch need {
	case "read", "glob":
		return !excepted
	case "stat", "below":
		return !excepted && what != "/s"
	}
	return false
}

var (
	somePaths = []string{"/app", "/app/r/x", "/app/w/x", "/app/w/y", "/app/w", "/s/x", "/s/y", "/s", "/ctl/access/none", "/appx",
		"/lock/x/conf", "/lock/y/conf", othersEntry, othersSession, store.LimitsFile}
	someGlobs = []string{"/app/**", "/app/w/*", "/app/r/x", "/app/w/?", "/**", "/*", "/s/*", "/s/x", "/app*/**", "/*/x", "/ctl/access/*",
		"/lock/x/**", "/lock/**", "/session/*"}
)

// randomFields fills m with random options and with paths and globs that may be
// missing or forbidden. It adds the required rights to asked.
func randomFields(r *rand.Rand, m protoreflect.Message, asked map[string]bool) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		need := needs[fieldName(f)]
		value := func() protoreflect.Value {
			if f.Message() != nil {
				v := m.NewField(f)
				if f.IsList() {
					v = v.List().NewElement()
				}
				randomFields(r, v.Message(), asked)
				return v
			}
			text := somePaths[r.IntN(len(somePaths))]
			if need == "glob" {
				text = someGlobs[r.IntN(len(someGlobs))]
			}
			if need != "" {
				asked[need+" "+text] = true
			}
			return randomScalar(r, f, text)
		}
		switch {
		case m.Descriptor().Name() == "WriteId", f.Name() == "wait_ms", need == "" && r.IntN(3) > 0:
		case m.Descriptor().Name() == "ListRequest" && (f.Name() == "dir" || f.Name() == "glob"):
			if other := fields.ByName("dir"); f.Name() == "dir" && r.IntN(2) == 0 || f.Name() == "glob" && !m.Has(other) {
				m.Set(f, value())
			}
		case f.IsList():
			for range r.IntN(3) {
				m.Mutable(f).List().Append(value())
			}
		default:
			m.Set(f, value())
		}
	}
}

func randomScalar(r *rand.Rand, f protoreflect.FieldDescriptor, text string) protoreflect.Value {
	n := r.IntN(3)
	switch f.Kind() {
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(text)
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte(text))
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(n > 0)
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(n))
	case protoreflect.Int64Kind:
		return protoreflect.ValueOfInt64(int64(n))
	case protoreflect.Uint32Kind:
		return protoreflect.ValueOfUint32(uint32(n))
	case protoreflect.Uint64Kind:
		return protoreflect.ValueOfUint64(uint64(n))
	}
	panic("unsupported kind of field: " + f.Kind().String())
}

// sendFunc is a way to send a request to the node. It returns the responses, or only the
// first ones of an endless stream, and the code of the error.
type sendFunc func(ctx context.Context, conn testCaller, m protoreflect.MethodDescriptor, req proto.Message) ([]proto.Message, doozerpb.Code)

var sendFuncs = map[string]sendFunc{"call": byCall, "Do": byDo, "Watches": byWatches, "HTTP": byHTTP}

// testCaller has the connection of a caller, and its token for ways that need no connection.
type testCaller struct {
	*grpc.ClientConn
	n     *node
	token string
	basic bool // over HTTP, the token is a password
}

func (n *node) from(name string) testCaller {
	return testCaller{ClientConn: n.as(name), n: n, token: name}
}

// byCall sends a request with its own RPC.
func byCall(ctx context.Context, conn testCaller, m protoreflect.MethodDescriptor, req proto.Message) ([]proto.Message, doozerpb.Code) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()))
	if err == nil {
		err = stream.SendMsg(req)
	}
	if err == nil {
		err = stream.CloseSend()
	}
	var answers []proto.Message
	for err == nil {
		kind, _ := protoregistry.GlobalTypes.FindMessageByName(m.Output().FullName())
		answer := kind.New().Interface()
		if err = stream.RecvMsg(answer); err == nil {
			answers = append(answers, answer)
			if w, ok := answer.(*doozerpb.WatchResponse); ok && (!req.(*doozerpb.WatchRequest).Snapshot || w.Kind == doozerpb.WatchResponse_SNAPSHOT_END) {
				return answers, 0
			}
		}
	}
	if err == io.EOF {
		return answers, 0
	}
	code, _ := codeOf(err)
	return answers, code
}

// byDo sends a request on a Do stream. It returns code -1 if Do doesn't support it.
func byDo(ctx context.Context, conn testCaller, m protoreflect.MethodDescriptor, req proto.Message) ([]proto.Message, doozerpb.Code) {
	one := &doozerpb.Request{Tag: 7}
	op := one.ProtoReflect().Descriptor().Fields().ByName(protoreflect.Name(strings.ToLower(string(m.Name()))))
	if op == nil {
		return nil, -1
	}
	one.ProtoReflect().Set(op, protoreflect.ValueOfMessage(req.ProtoReflect()))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := doozerpb.NewDoozerClient(conn).Do(ctx)
	if err != nil {
		return nil, doozerpb.Code_INTERNAL
	}
	_ = stream.Send(&doozerpb.DoRequest{Requests: []*doozerpb.Request{one}}) // Recv returns the error
	answer, err := stream.Recv()
	if err != nil {
		code, _ := codeOf(err)
		return nil, code
	}
	return []proto.Message{answer}, answer.Responses[0].GetError().GetCode()
}

func byWatches(ctx context.Context, conn testCaller, _ protoreflect.MethodDescriptor, req proto.Message) ([]proto.Message, doozerpb.Code) {
	w, ok := req.(*doozerpb.WatchRequest)
	if !ok {
		return nil, -1
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := doozerpb.NewDoozerClient(conn).Watches(ctx)
	if err != nil {
		return nil, doozerpb.Code_INTERNAL
	}
	_ = stream.Send(&doozerpb.WatchesRequest{Open: []*doozerpb.WatchesRequest_Open{{Id: 1, Watch: w}}})
	var answers []proto.Message
	for {
		m, err := stream.Recv()
		if err != nil {
			code, _ := codeOf(err)
			return answers, code
		}
		for _, told := range m.Told {
			answers = append(answers, told)
			if told.Error != nil || !w.Snapshot || told.Kind == doozerpb.WatchResponse_SNAPSHOT_END {
				return answers, told.Error.GetCode()
			}
		}
	}
}

// requestsOf returns the methods for which newRequest can create a request: all
// except those with a stream of requests.
func requestsOf() []protoreflect.MethodDescriptor {
	return slices.DeleteFunc(methods(), func(m protoreflect.MethodDescriptor) bool { return m.IsStreamingClient() })
}

func newRequest(r *rand.Rand, m protoreflect.MethodDescriptor) (req proto.Message, asked map[string]bool) {
	kind, _ := protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName())
	msg := kind.New()
	asked = map[string]bool{}
	randomFields(r, msg, asked)
	if a, ok := msg.Interface().(*doozerpb.AwaitRequest); ok {
		a.Before = 1 // an existing rev
		if a.Few != nil {
			a.Few.Before = 1
		}
	}
	return msg.Interface(), asked
}
