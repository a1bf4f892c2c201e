package etcd

import (
	"context"
	"encoding/binary"
	"strconv"
	"strings"

	"google.golang.org/grpc/metadata"

	"github.com/doozer-store/doozer/client"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
)

// header returns the header of a response. Its term may be pollEvery old.
func (s *Server) header(rev int64) *pb.ResponseHeader {
	if s.cluster.Load() == 0 {
		var id [8]byte
		copy(id[:], s.cfg.State.Cluster().ID)
		s.cluster.CompareAndSwap(0, binary.BigEndian.Uint64(id[:]))
	}
	return &pb.ResponseHeader{ClusterId: s.cluster.Load(), MemberId: s.node, RaftTerm: s.term.Load(), Revision: rev}
}

// MemberList implements the Cluster service. Clients connect to the URLs that it lists, so
// they have the scheme that the caller uses. A standby is a learner.
func (s *Server) MemberList(ctx context.Context, r *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	var opts []client.ReadOption
	if !r.Linearizable {
		opts = append(opts, client.Local())
	}
	scheme := "http://"
	if usesTLS(ctx) {
		scheme = "https://"
	}
	res := &pb.MemberListResponse{}
	var m *pb.Member
	for f, err := range s.db.Walk(ctx, "/ctl/node/*/*", opts...) {
		if err != nil {
			return nil, err
		}
		dir, field, _ := strings.Cut(strings.TrimPrefix(f.Path, "/ctl/node/"), "/")
		if id, _ := strconv.ParseUint(dir, 10, 64); m == nil || m.ID != id {
			m = &pb.Member{ID: id}
			res.Members = append(res.Members, m)
		}
		switch value := string(f.Value); {
		case field == "name":
			m.Name = value
		case field == "role":
			m.IsLearner = value != "voter"
		case field == "etcd" && value != "":
			m.ClientURLs = []string{scheme + value}
		}
	}
	res.Header = s.header(0)
	return res, nil
}

// Status implements the Maintenance service.
func (s *Server) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	rev, err := s.db.Rev(ctx, client.Local())
	if err != nil {
		return nil, err
	}
	st := s.cfg.Raft()
	size := s.cfg.DBSize()
	res := &pb.StatusResponse{
		Header:           s.header(rev),
		Version:          version,
		DbSize:           size,
		DbSizeInUse:      size,
		Leader:           st.Leader,
		RaftIndex:        st.Commit,
		RaftAppliedIndex: st.Applied,
		RaftTerm:         st.Term,
		IsLearner:        st.Role == "learner",
	}
	if st.Leader == 0 {
		res.Errors = []string{rpctypes.ErrNoLeader.Error()}
	}
	return res, nil
}

// Alarm implements the Maintenance service, because health checks call it. Doozer has no
// alarms: a full store accepts writes again as soon as it has room.
func (s *Server) Alarm(_ context.Context, r *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	if r.Action == pb.AlarmRequest_ACTIVATE {
		return nil, unsupported(pb.Maintenance_Alarm_FullMethodName)
	}
	return &pb.AlarmResponse{Header: s.header(0)}, nil
}

// AuthStatus implements the Auth service.
func (s *Server) AuthStatus(context.Context, *pb.AuthStatusRequest) (*pb.AuthStatusResponse, error) {
	return &pb.AuthStatusResponse{Header: s.header(0), Enabled: s.admission.HasKeys()}, nil
}

// Authenticate implements the Auth service. The user is the name of an access rule, and the
// password is its token. The client gets the same token back, so it is valid at all nodes.
func (s *Server) Authenticate(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if !s.admission.HasKeys() {
		return nil, rpctypes.ErrGRPCAuthNotEnabled
	}
	ctx = metadata.NewIncomingContext(ctx, metadata.Pairs("authorization", "Bearer "+r.Password))
	valid := func() bool { return r.Name != "" && r.Password != "" && s.admission.Permit(ctx).Identity() == r.Name }
	if !valid() {
		if _, err := s.db.Rev(ctx); err != nil { // this node may lack the rule
			return nil, err
		}
	}
	if !valid() {
		s.admission.RecordDenial(ctx, "authenticate", "")
		return nil, rpctypes.ErrGRPCAuthFailed
	}
	return &pb.AuthenticateResponse{Header: s.header(0), Token: r.Password}, nil
}
