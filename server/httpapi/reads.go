package httpapi

import (
	_ "embed"
	"encoding/hex"
	"fmt"
	"math"
	"net/http"
	"strings"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// list returns the entries of a directory, or the files that match a glob.
func (h *Handler) list(w http.ResponseWriter, r *request) error {
	req := &doozerpb.ListRequest{
		Dir: r.query.Get("dir"), Glob: r.query.Get("glob"), Rev: r.rev("rev"), Local: r.flag("local", false),
		Values: r.flag("values", false), After: r.query.Get("after"), Limit: uint32(r.number("limit", math.MaxInt32)),
		Partial: r.flag("partial", false), GapsOnly: r.flag("gaps_only", false), Time: r.time("time"),
	}
	if r.err != nil {
		return r.err
	}
	if req.Time != 0 {
		if req.Rev != 0 {
			return badRequest("use either rev or time")
		}
		req.Rev = -1
	}
	if req.After != "" && req.After[0] != '/' {
		return badRequest("after=%s: use a complete path from the list", req.After)
	}
	a := h.newArrayWriter(w, r)
	more := false
	var rev int64
	err := h.cfg.Node.List(r.ctx, req, func(m *doozerpb.ListResponse) error {
		if !a.wroteOpening {
			setHeader(w, m.Header, m.Rev)
			a.begin(fmt.Sprintf(`{"rev":%d,"files":[`, m.Rev))
		}
		gaps := m.Gaps
		for _, f := range m.Files {
			for ; len(gaps) > 0 && gaps[0].Path <= f.Path; gaps = gaps[1:] {
				a.add(gapOf(gaps[0]))
			}
			a.add(fileOf(f, req.Values))
		}
		for _, gap := range gaps {
			a.add(gapOf(gap))
		}
		more, rev = m.More, m.Rev
		return a.flush()
	})
	if err == nil && a.n == 0 && req.Glob != "" {
		err = h.checkGlob(r, req.Glob, rev)
	}
	return a.end(fmt.Sprintf("],\"more\":%t}\n", more), err)
}

// log returns changes, starting with the oldest.
func (h *Handler) log(w http.ResponseWriter, r *request) error {
	values := r.flag("values", false)
	req := &doozerpb.LogRequest{
		Glob: r.query.Get("glob"), From: r.rev("from"), To: r.rev("to"), Local: r.flag("local", false),
		Limit: uint32(r.number("limit", math.MaxInt32)), NoValues: !values, Thinned: r.flag("thinned", false),
	}
	if r.err != nil {
		return r.err
	}
	a := h.newArrayWriter(w, r)
	end := "]}\n"
	var rev int64
	err := h.cfg.Node.Log(r.ctx, req, func(m *doozerpb.LogResponse) error {
		reach := fmt.Sprintf(`"oldest":%d`, m.Oldest)
		if m.OldestTime != 0 {
			reach += fmt.Sprintf(`,"oldest_time":%q`, formatTime(m.OldestTime))
		}
		begin := "{" + reach + `,"changes":[`
		if req.Thinned { // only the last message has the final reach
			begin = `{"changes":[`
			end = "]," + reach + "}\n"
		}
		if !a.wroteOpening {
			setHeader(w, m.Header, m.Header.GetRev())
			a.begin(begin)
		}
		for _, e := range m.Events {
			a.add(changeOf(e, kindOf(e), values))
		}
		rev = m.Header.GetRev()
		return a.flush()
	})
	if err == nil && a.n == 0 {
		err = h.checkGlob(r, req.Glob, min(req.To, rev))
	}
	return a.end(end, err)
}

// checkGlob returns an error if glob is the name of a directory at rev, because it then
// matches no file. The node must have applied rev. Zero means its newest rev.
func (h *Handler) checkGlob(r *request, glob string, rev int64) error {
	if strings.ContainsAny(glob, "*?") {
		return nil
	}
	_, err := h.cfg.Node.Get(r.ctx, &doozerpb.GetRequest{Path: glob, Rev: rev, Local: true})
	if err != nil && problemOf(err).is(doozerpb.Code_ISDIR) {
		return err
	}
	return nil
}

// nodeStatus describes a node and, as seen from that node, the other members. It
// has the same field names as "doozer status -o json".
type nodeStatus struct {
	Cluster    string         `json:"cluster"`
	Epoch      uint64         `json:"epoch"`
	Identity   string         `json:"identity"` // of the caller; its address in a cluster without keys
	ID         uint64         `json:"id"`
	Name       string         `json:"name"`
	Role       string         `json:"role"`
	Leader     uint64         `json:"leader"` // id; 0 if unknown
	NotReady   string         `json:"not_ready"`
	Warning    string         `json:"warning"`
	Version    string         `json:"version"`
	Started    string         `json:"started"`
	Clock      string         `json:"clock"`
	Rev        int64          `json:"rev"`
	Oldest     int64          `json:"oldest"`
	AgeMs      uint64         `json:"age_ms"`
	Hash       string         `json:"hash"`
	DBSize     int64          `json:"db_size"`
	LogSize    int64          `json:"log_size"`
	DiskFree   int64          `json:"disk_free"` // 0 if unknown
	Files      int64          `json:"files"`
	Watchers   int64          `json:"watchers"`
	Clients    int64          `json:"clients"`
	Term       uint64         `json:"term"`
	Applied    uint64         `json:"applied_index"`
	Commit     uint64         `json:"commit_index"`
	Last       uint64         `json:"last_index"`
	Checkpoint uint64         `json:"checkpoint_index"`
	Members    []memberStatus `json:"members"`
}

type memberStatus struct {
	ID        uint64 `json:"id"`
	Name      string `json:"name"`
	Addr      string `json:"addr"`
	PeerAddr  string `json:"peer_addr"`
	Web       string `json:"web"` // "" if other machines can't reach it
	Voter     bool   `json:"voter"`
	Connected bool   `json:"connected"`
	Match     uint64 `json:"match"` // 0 if unknown
	SilentMs  uint64 `json:"silent_ms"`
	Version   string `json:"version"`
	Trouble   string `json:"trouble"`
}

func (h *Handler) status(w http.ResponseWriter, r *request) error {
	self, err := h.cfg.Node.Self(r.ctx, &doozerpb.SelfRequest{})
	if err != nil {
		return err
	}
	m, err := h.cfg.Node.Status(r.ctx, &doozerpb.StatusRequest{AskLeader: true})
	if err != nil {
		return err
	}
	s := &nodeStatus{
		Cluster: hex.EncodeToString(m.Header.GetClusterId()), Epoch: m.Header.GetEpoch(), Identity: self.Identity,
		ID: m.Header.GetNode(), Name: m.Name, Role: strings.ToLower(m.Role.String()), Leader: m.Header.GetLeader(),
		NotReady: m.NotReady, Warning: m.Warning, Version: m.Version, Started: formatTime(m.Started), Clock: formatTime(m.Clock),
		Rev: m.Header.GetRev(), Oldest: m.OldestRev, AgeMs: m.Header.GetAgeMs(), DBSize: m.DbSize, LogSize: m.LogSize, DiskFree: m.DiskFree,
		Files: m.Files, Watchers: m.Watchers, Clients: m.Clients, Term: m.Term,
		Applied: m.AppliedIndex, Commit: m.CommitIndex, Last: m.LastIndex, Checkpoint: m.CheckpointIndex,
		Members: []memberStatus{},
	}
	if m.Hash != 0 {
		s.Hash = fmt.Sprintf("%016x", m.Hash)
	}
	for _, x := range m.Members {
		s.Members = append(s.Members, memberStatus{x.Id, x.Name, x.Addr, x.PeerAddr, x.Web, x.Voter, x.Connected, x.Match, x.SilentMs, x.Version, x.Trouble})
	}
	setHeader(w, m.Header, m.Header.GetRev())
	sendJSON(w, s)
	return nil
}

//go:embed openapi.json
var openAPI []byte

// openAPI returns the OpenAPI document.
func (h *Handler) openAPI(w http.ResponseWriter, r *request) error {
	w.Header().Set("Content-Type", "application/json")
	body := h.compressor(w, r)
	defer body.release()
	if _, err := body.Write(openAPI); err == nil {
		_ = body.Close() // fails only if the client has disconnected
	}
	return nil
}
