package healthport

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/doozer-store/doozer/client/failover"
)

const (
	// headerTimeout limits reading a request, and answerTimeout writing the
	// response. idleTimeout bounds the wait for the next request. After that the
	// connection is closed.
	headerTimeout = 5 * time.Second
	answerTimeout = 10 * time.Second
	idleTimeout   = time.Minute

	// maxHeader is the maximum size of a request header in bytes. net/http rejects
	// larger ones. Bodies are not read.
	maxHeader = 16 << 10
)

// Config configures the server. The zero value of every field except Groups means its default.
type Config struct {
	// Groups are the groups that the port serves.
	Groups []Group
	// Metrics has additional metrics. It may be nil.
	Metrics prometheus.Gatherer
	// Logger receives connection errors. A nil Logger discards them.
	Logger *slog.Logger
}

// Group is a group as one of its agents sees it.
type Group struct {
	// Source provides the views of the group.
	Source failover.ViewSource
	// Self is the name of this agent's node.
	Self string
	// Lag returns how far this node's replica is behind now. ok is false if that is
	// unknown. If Lag is nil, the view is used.
	Lag func() (bytes int64, age time.Duration, ok bool)
}

// group returns the group with the given name. The name may be empty if there is
// only one.
func (cfg *Config) group(name string) (*Group, error) {
	var names []string
	all := cfg.Groups
	for i := range all {
		its := all[i].Source.View().Group
		if name == its || name == "" && len(all) == 1 {
			return &all[i], nil
		}
		names = append(names, its)
	}
	if name == "" {
		return nil, fmt.Errorf("add ?group=NAME, where NAME is one of: %s", strings.Join(names, ", "))
	}
	return nil, fmt.Errorf("unknown group %.40q; the groups are: %s", name, strings.Join(names, ", "))
}

// Answer is the body of a response.
type Answer struct {
	OK    bool   `json:"ok"`
	Why   string `json:"why,omitempty"`
	Group string `json:"group"`
	Node  string `json:"node"`
	// Role is the role of this Redis, and Link the state of its link to its master.
	Role string `json:"role"`
	Link string `json:"link,omitempty"`
	// Redis is the address of this Redis. failover.Stat explains the next three fields.
	Redis  string `json:"redis,omitempty"`
	Offset int64  `json:"offset,omitempty"`
	Gate   string `json:"gate,omitempty"`
	Note   string `json:"note,omitempty"`
	// LagBytes and LagMs are the lag of a replica, or -1 if it is unknown.
	LagBytes int64 `json:"lag_bytes"`
	LagMs    int64 `json:"lag_ms"`
	// State, Master and Addr describe the group.
	State  string `json:"state"`
	Master string `json:"master,omitempty"`
	Addr   string `json:"addr,omitempty"`
	Epoch  int64  `json:"epoch"`
	Paused bool   `json:"paused,omitempty"`
	Fresh  bool   `json:"fresh"`
}

// NewServer returns a server for Handler with limits that are suitable for an open
// port.
func NewServer(cfg Config) *http.Server {
	log := cfg.Logger
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &http.Server{
		Handler:           Handler(cfg),
		ReadHeaderTimeout: headerTimeout, ReadTimeout: headerTimeout, WriteTimeout: answerTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeader,
		ErrorLog:       slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
}

// Handler handles the paths in the package comment.
func Handler(cfg Config) http.Handler {
	mux := http.NewServeMux()
	check := func(path string, test func(*checkState, lagLimit) string) {
		mux.HandleFunc(path, func(w http.ResponseWriter, req *http.Request) { cfg.answer(w, req, test) })
	}
	check("/primary", (*checkState).primary)
	check("/replica", (*checkState).replica)
	check("/read", (*checkState).read)
	check("/health", (*checkState).health)
	registry := prometheus.NewRegistry()
	registry.MustRegister(&collector{&cfg})
	gather := prometheus.Gatherers{registry}
	if cfg.Metrics != nil {
		gather = append(gather, cfg.Metrics)
	}
	mux.Handle("/metrics", promhttp.HandlerFor(gather, promhttp.HandlerOpts{MaxRequestsInFlight: 4, Timeout: answerTimeout}))
	return mux
}

// answer responds to one check. test returns why the check fails, or "".
func (cfg *Config) answer(w http.ResponseWriter, req *http.Request, test func(*checkState, lagLimit) string) {
	switch req.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions:
	default:
		w.Header().Set("Allow", "GET, HEAD, OPTIONS")
		http.Error(w, "GET, HEAD or OPTIONS", http.StatusMethodNotAllowed)
		return
	}
	most, err := parseLimit(req.URL.Query().Get("lag"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	g, err := cfg.group(req.URL.Query().Get("group"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s := g.state()
	s.Why = test(s, most)
	s.OK = s.Why == ""
	status := http.StatusOK
	if !s.OK {
		status = http.StatusServiceUnavailable
	}
	body, err := json.Marshal(s.Answer)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	body = append(body, '\n')
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	if req.Method != http.MethodHead {
		_, _ = w.Write(body) // an error means that the client is gone
	}
}

// checkState is the state at the time of a request.
type checkState struct {
	Answer
	staleWhy      string // the reason if the view is not fresh
	absentWhy     string // the reason if the node is not alive
	alive         bool
	loginRefused  bool
	stalled       bool
	droppedWrites bool
}

func (g *Group) state() *checkState {
	v := g.Source.View()
	s := &checkState{Answer: Answer{
		Group: v.Group, Node: g.Self, LagBytes: -1, LagMs: -1,
		State: string(v.Register.State), Epoch: v.Epoch, Paused: v.Conf.Paused, Fresh: v.Fresh,
	}}
	if v.Register.Writable() {
		s.Master, s.Addr = v.Register.Node, v.Register.Addr
	}
	n, _ := v.Node(g.Self)
	s.Role = n.Stat.Role
	s.Link = n.Stat.Link
	s.alive = n.Alive
	s.droppedWrites = n.Stat.DroppedWrites != ""
	s.loginRefused = n.Stat.LoginRefused
	s.stalled = n.Stat.DiskStalled
	s.Redis = n.Addr
	s.Offset = n.Stat.Offset
	s.Gate = n.Stat.Gate
	s.Note = cmp.Or(n.Stat.Note, v.StaleWhy)
	s.staleWhy = cmp.Or(v.StaleWhy, "the store has not responded for too long")
	s.absentWhy = "the session of this agent has expired"
	for _, w := range v.Waiting {
		if w.Name == g.Self {
			s.absentWhy = "this agent has not joined its group: " + w.Stat.Note
		}
	}
	if s.Role != failover.RoleReplica {
		return s
	}
	if g.Lag != nil {
		if bytes, age, ok := g.Lag(); ok {
			s.LagBytes = bytes
			s.LagMs = age.Milliseconds()
		}
		if s.LagBytes > 0 && n.Stat.MasterOffset != 0 {
			// A replica that can't keep up hears from its master all the time.
			s.LagMs = max(s.LagMs, n.Stat.LagMs)
		}
		return s
	}
	s.LagMs = n.Stat.LagMs
	if m, ok := v.Node(s.Master); ok {
		s.LagBytes = max(m.Stat.Offset-n.Stat.Offset, 0)
	}
	return s
}

func (s *checkState) primary(lagLimit) string {
	why := s.master()
	if why == "" && s.Gate == "closed" {
		return "this Redis rejects writes"
	}
	return why
}

// master is like primary, but also accepts a master that serves only reads.
func (s *checkState) master() string {
	switch {
	case !s.Fresh:
		return s.staleWhy
	case s.Master == "":
		return "the group has no master: " + s.State
	case s.Master != s.Node:
		return "the master is " + s.Master
	case s.Role != failover.RoleMaster:
		return "this Redis is not a master: " + s.Role
	}
	return ""
}

func (s *checkState) replica(most lagLimit) string {
	switch {
	case !s.Fresh:
		return s.staleWhy
	case !s.alive:
		return s.absentWhy
	case s.Role != failover.RoleReplica:
		return "this Redis is not a replica: " + s.Role
	case s.Link != "up":
		return "the link to the master is " + s.Link
	case s.droppedWrites:
		return "this Redis has dropped writes of its master"
	}
	return most.exceeded(s)
}

func (s *checkState) read(most lagLimit) string {
	if s.master() == "" {
		return ""
	}
	return s.replica(most)
}

func (s *checkState) health(lagLimit) string {
	switch {
	case !s.Fresh:
		return s.staleWhy
	case !s.alive:
		return s.absentWhy
	case s.stalled:
		return "a disk of this server does not respond"
	case s.Role == "" || s.Role == failover.RoleDown:
		return "this Redis is down"
	case s.loginRefused:
		return "this Redis refuses the password of its agent, or a certificate is invalid"
	}
	return ""
}

// lagLimit is the maximum lag of a replica. The zero value means no limit.
type lagLimit struct {
	given bool
	bytes int64 // -1 if the limit is a time
	age   time.Duration
}

var units = []struct {
	suffix string
	factor int64
}{{"kb", 1 << 10}, {"mb", 1 << 20}, {"gb", 1 << 30}, {"kib", 1 << 10}, {"mib", 1 << 20}, {"gib", 1 << 30}, {"b", 1}, {"", 1}}

// parseLimit parses LIMIT. A number without a unit is in bytes. Units of bytes are
// powers of 1024, as in redis.conf.
func parseLimit(s string) (lagLimit, error) {
	if s == "" {
		return lagLimit{}, nil
	}
	for _, u := range units {
		digits, ok := strings.CutSuffix(strings.ToLower(s), u.suffix)
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(digits, 10, 64)
		if err == nil && n >= 0 && n <= (1<<62)/u.factor {
			return lagLimit{given: true, bytes: n * u.factor}, nil
		}
	}
	if d, err := time.ParseDuration(s); err == nil && d >= 0 {
		return lagLimit{given: true, bytes: -1, age: d}, nil
	}
	return lagLimit{}, fmt.Errorf("lag=%.40q is not valid; use bytes (1000, 10kB, 5MB, 1GB) or a time (500ms, 2s)", s)
}

// exceeded explains why the lag is too large. It returns "" if the lag is within
// the limit.
func (l lagLimit) exceeded(s *checkState) string {
	switch {
	case !l.given:
		return ""
	case l.bytes >= 0 && s.LagBytes < 0, l.bytes < 0 && s.LagMs < 0:
		return "the lag is unknown"
	case l.bytes >= 0 && s.LagBytes > l.bytes:
		return fmt.Sprintf("the replica is %d bytes behind", s.LagBytes)
	case l.bytes < 0 && s.LagMs > l.age.Milliseconds():
		return fmt.Sprintf("the replica is %d ms behind", s.LagMs)
	}
	return ""
}
