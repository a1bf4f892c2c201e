package etcd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/format/frame"
	"github.com/doozer-store/doozer/internal/format/jsonsize"
	"github.com/doozer-store/doozer/internal/sys/transfer"
	"github.com/doozer-store/doozer/server/quota"
)

// routes has the paths below /v3/ of each method. A path that ends in a slash stands for all paths
// below it. The port supports none of their methods, so they share the error of the one that is
// listed.
var routes = map[string][]string{
	"Range":           {"kv/range"},
	"Put":             {"kv/put"},
	"DeleteRange":     {"kv/deleterange"},
	"Txn":             {"kv/txn"},
	"Compact":         {"kv/compaction"},
	"Watch":           {"watch"},
	"LeaseGrant":      {"lease/grant"},
	"LeaseKeepAlive":  {"lease/keepalive"},
	"LeaseRevoke":     {"lease/revoke", "kv/lease/revoke"},
	"LeaseTimeToLive": {"lease/timetolive", "kv/lease/timetolive"},
	"LeaseLeases":     {"lease/leases", "kv/lease/leases"},
	"MemberList":      {"cluster/member/list"},
	"MemberAdd":       {"cluster/member/add"},
	"MemberRemove":    {"cluster/member/remove"},
	"MemberUpdate":    {"cluster/member/update"},
	"MemberPromote":   {"cluster/member/promote"},
	"Status":          {"maintenance/status"},
	"Alarm":           {"maintenance/alarm"},
	"Defragment":      {"maintenance/defragment"},
	"Hash":            {"maintenance/hash"},
	"HashKV":          {"maintenance/hashkv"},
	"Snapshot":        {"maintenance/snapshot"},
	"MoveLeader":      {"maintenance/transfer-leadership"},
	"Downgrade":       {"maintenance/downgrade"},
	"Authenticate":    {"auth/authenticate"},
	"AuthStatus":      {"auth/status"},
	"AuthEnable":      {"auth/enable"},
	"AuthDisable":     {"auth/disable"},
	"UserAdd":         {"auth/user/"},
	"RoleAdd":         {"auth/role/"},
	"Lock":            {"lock/lock"},
	"Unlock":          {"lock/unlock"},
	"Campaign":        {"election/campaign"},
	"Proclaim":        {"election/proclaim"},
	"Leader":          {"election/leader"},
	"Observe":         {"election/observe"},
	"Resign":          {"election/resign"},
}

// httpStatus has the status of each code, as in etcd's gateway. All others have 500.
var httpStatus = map[codes.Code]int{
	codes.InvalidArgument:    400,
	codes.FailedPrecondition: 400,
	codes.OutOfRange:         400,
	codes.Unauthenticated:    401,
	codes.PermissionDenied:   403,
	codes.NotFound:           404,
	codes.ResourceExhausted:  429,
	codes.Unimplemented:      501,
	codes.Unavailable:        503,
	codes.DeadlineExceeded:   504,
}

// envelope is the text around a response or an error.
type envelope struct{ before, after string }

var (
	noEnvelope   = envelope{}
	streamResult = envelope{`{"result":`, "}\n"}
	streamError  = envelope{`{"error":`, "}\n"}
)

// newGateway returns the server for calls as JSON, /version and the health probes.
func (s *Server) newGateway() *http.Server {
	mux := http.NewServeMux()
	route := func(service, name string, serve func(gc *gatewayCall)) {
		for _, path := range routes[name] {
			h := func(w http.ResponseWriter, r *http.Request) { s.serveJSON(w, r, "/"+service+"/"+name, serve) }
			mux.HandleFunc("POST /v3/"+path, h)
			mux.HandleFunc("POST /v3beta/"+path, h)
		}
	}
	for _, service := range services {
		for _, m := range service.Methods {
			route(service.ServiceName, m.MethodName, func(gc *gatewayCall) { gc.unary(m.Handler) })
		}
		for _, m := range service.Streams {
			route(service.ServiceName, m.StreamName, func(gc *gatewayCall) { gc.stream(m.Handler) })
		}
	}
	mux.HandleFunc("GET /version", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"etcdserver":%q,"etcdcluster":%q}`, version, version)
	})
	s.routeProbes(mux)
	return &http.Server{
		Handler:           mux,
		MaxHeaderBytes:    maxHeader,
		ReadHeaderTimeout: s.limits.HandshakeTimeout,
		IdleTimeout:       idleTimeout,
		ErrorLog:          slog.NewLogLogger(s.cfg.Log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			ctx = transfer.WithLink(ctx, c)
			return peer.NewContext(ctx, &peer.Peer{Addr: c.RemoteAddr(), LocalAddr: c.LocalAddr(), AuthInfo: c.(*conn).info})
		},
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				s.wg.Add(1)
			case http.StateClosed:
				s.wg.Done()
			}
		},
	}
}

// gatewayCall is an HTTP request in the shape of a gRPC stream.
type gatewayCall struct {
	grpc.ServerStream // nil; its other methods are not called

	s      *Server
	method string
	w      http.ResponseWriter
	r      *http.Request
	ctx    context.Context
	client *transfer.Response
	hold   quota.RequestHold  // for the requests
	room   *quota.Reservation // for each response
	in     *json.Decoder
	sent   bool
}

func (s *Server) serveJSON(w http.ResponseWriter, r *http.Request, method string, serve func(*gatewayCall)) {
	w.Header().Set("Content-Type", "application/json")
	md := metadata.MD{rpctypes.MetadataRequireLeaderKey: r.Header.Values("Grpc-Metadata-" + rpctypes.MetadataRequireLeaderKey)}
	if header := r.Header.Get("Authorization"); header != "" {
		md.Set("authorization", bearer(header))
	}
	gc := &gatewayCall{s: s, method: method, w: w, r: r, ctx: metadata.NewIncomingContext(r.Context(), md)}
	gc.client = transfer.NewResponse(r.Context(), w, w, sendTimeout)
	if r.Header.Get("Origin") != "" { // any web page could write through a browser on this machine
		gc.fail(noEnvelope, status.Error(codes.PermissionDenied, "the etcd port does not serve browsers; use doozer's web port"))
		return
	}
	if err := s.awaitOpen(); err != nil {
		s.countCall(method, err)
		gc.fail(noEnvelope, err)
		return
	}
	gc.room = s.admission.NewReservation(gc.ctx)
	defer gc.room.Release()
	gc.ctx = quota.WithReservation(gc.ctx, gc.room)
	gc.hold = s.admission.ShareOf(gc.ctx).NewRequestHold()
	defer gc.hold.Release()
	serve(gc)
}

func (gc *gatewayCall) unary(handler grpc.MethodHandler) {
	res, err := gc.s.call(gc.ctx, gc.method, func(ctx context.Context) (any, error) {
		if err := gc.readBody(); err != nil {
			return nil, err
		}
		return handler(gc.s, ctx, func(m any) error {
			if err := gc.RecvMsg(m); err != io.EOF {
				return err
			}
			return nil // an empty body is an empty request
		}, nil)
	})
	if err != nil {
		gc.fail(noEnvelope, err)
		return
	}
	_ = gc.write(noEnvelope, res) // fails if the client is gone
}

func (gc *gatewayCall) stream(handler grpc.StreamHandler) {
	err := gc.s.callStream(gc.s, gc, gc.method, func(srv any, st grpc.ServerStream) error {
		if err := gc.readBody(); err != nil {
			return err
		}
		return handler(srv, st)
	})
	if err != nil {
		gc.fail(streamError, err)
	}
}

// readBody reads all requests, after the caller was admitted.
func (gc *gatewayCall) readBody() error {
	limit := int64(2 * maxMessage) // values are in base64
	if slices.Contains(publicMethods, gc.method) {
		limit = maxHeader
	}
	if n := gc.r.ContentLength; n >= 0 {
		limit = min(limit, n)
	}
	if gc.hold.Resize(int(limit)) != nil {
		return rpctypes.ErrGRPCRequestTooManyRequests
	}
	control := http.NewResponseController(gc.w)
	extend := func() { control.SetReadDeadline(time.Now().Add(requestTimeout)) }
	extend()
	body, err := io.ReadAll(io.LimitReader(transfer.NewReader(gc.r.Body, extend), limit+1))
	if err != nil {
		return rpctypes.ErrGRPCTimeout // the client has stalled or left
	}
	if int64(len(body)) > limit {
		return rpctypes.ErrGRPCRequestTooLarge
	}
	control.SetReadDeadline(time.Time{})
	elements := jsonsize.Elements(body)
	if elements > maxElements {
		return rpctypes.ErrGRPCTooManyOps
	}
	// The body, the decoder's buffer, a raw message and its fields have about the same size.
	if gc.hold.Resize(4*len(body)+elements*elementBytes) != nil {
		return rpctypes.ErrGRPCRequestTooManyRequests
	}
	gc.in = json.NewDecoder(bytes.NewReader(body))
	return nil
}

func (gc *gatewayCall) Context() context.Context { return gc.ctx }

func (gc *gatewayCall) RecvMsg(m any) error {
	var raw json.RawMessage
	err := gc.in.Decode(&raw)
	if err == nil {
		err = protojson.UnmarshalOptions{DiscardUnknown: true, RecursionLimit: frame.MaxDepth}.Unmarshal(raw, m.(proto.Message))
	}
	if err != nil && err != io.EOF {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	return err
}

func (gc *gatewayCall) SendMsg(m any) error {
	return gc.write(streamResult, m)
}

// write writes m in an envelope.
func (gc *gatewayCall) write(e envelope, m any) error {
	size := proto.Size(m.(proto.Message))
	if err := gc.room.Await(gc.ctx, size); err != nil {
		return err
	}
	gc.sent = true
	return gc.room.WriteJSON(gc.client, func() error {
		w := bufio.NewWriterSize(gc.client, min(4*size+256, largeJSON))
		w.WriteString(e.before)
		if err := writeJSON(w, m.(proto.Message)); err != nil {
			return err
		}
		w.WriteString(e.after)
		if err := w.Flush(); err != nil || e == noEnvelope {
			return err
		}
		return gc.client.Flush()
	})
}

// fail writes an error in an envelope. It has the fields of all versions of etcd's gateway,
// because clients still read the old ones. APISIX needs http_code and http_status.
func (gc *gatewayCall) fail(e envelope, err error) {
	s := status.Convert(err)
	httpCode := cmp.Or(httpStatus[s.Code()], http.StatusInternalServerError)
	if !gc.sent {
		gc.w.WriteHeader(httpCode)
	}
	b, _ := json.Marshal(map[string]any{
		"error":       s.Message(),
		"message":     s.Message(),
		"code":        s.Code(),
		"grpc_code":   s.Code(),
		"http_code":   httpCode,
		"http_status": http.StatusText(httpCode),
	})
	gc.sent = true
	// This fails if the client is gone, and then there is nobody to tell.
	_, _ = gc.client.Write(slices.Concat([]byte(e.before), b, []byte(e.after)))
}
