package limits

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

// Methods of both gRPC ports.
const (
	setMethod   = doozerpb.Doozer_Set_FullMethodName
	txnMethod   = doozerpb.Doozer_Txn_FullMethodName
	listMethod  = doozerpb.Doozer_List_FullMethodName
	logMethod   = doozerpb.Doozer_Log_FullMethodName
	rangeMethod = pb.KV_Range_FullMethodName
)

// worstValue returns a value that grows sixfold in JSON.
func worstValue(size int) []byte { return bytes.Repeat([]byte{1}, size) }

// allKeys is the range of all etcd keys.
func allKeys() *pb.RangeRequest { return &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}} }

// keyFile returns the file of an etcd key, so that the watches of all ports get its changes.
func keyFile(i int) string { return fmt.Sprintf("/etcd/%x=", i) }

func largeValues(n *node) {
	n.watch("/etcd")
	write := func(value []byte) map[string]call {
		return map[string]call{
			"Set":       n.rpc(setMethod, &doozerpb.SetRequest{Path: keyFile(0), Value: value}),
			"Do":        n.do(encode(&doozerpb.Request{Op: &doozerpb.Request_Set{Set: &doozerpb.SetRequest{Path: keyFile(0), Value: value}}})),
			"HTTP PUT":  n.web("PUT", "/v1/files"+keyFile(0), value),
			"etcd Put":  n.rpc(pb.KV_Put_FullMethodName, &pb.PutRequest{Key: []byte("/0"), Value: value}),
			"etcd JSON": n.web("POST", "/v3/kv/put", fmt.Appendf(nil, `{"key":%q,"value":%q}`, b64("/0"), b64(string(value)))),
		}
	}
	for name, c := range write(worstValue(store.DefaultMaxValue)) {
		n.accepts(name, 600, c)
	}
	n.serves("Get", 2000, n.rpc(doozerpb.Doozer_Get_FullMethodName, &doozerpb.GetRequest{Path: keyFile(0)}))
	n.serves("HTTP list", 500, n.web("GET", "/v1/list?values&glob=/etcd/**", nil))
	n.serves("etcd Range", 2000, n.rpc(rangeMethod, allKeys()))
	for name, c := range write(worstValue(store.DefaultMaxValue + 1)) {
		want := "more than 1048576 bytes"
		if strings.HasPrefix(name, "etcd") {
			want = "too large"
		}
		n.refuses(name, 600, want, c)
	}
}

// deepPath returns a path of the given length whose directories only it has.
func deepPath(i, length int) string {
	top := fmt.Sprintf("/etcd/%07x", i)
	return top + strings.Repeat("/a", (length-len(top)-1)/2) + strings.Repeat("=", 2-(length-len(top))%2)
}

// longPaths would create ten million directories if the node let it.
func longPaths(n *node) {
	n.watch("/etcd")
	set := func(length int) opener {
		return n.open(setMethod, func(i int) []byte { return encode(&doozerpb.SetRequest{Path: deepPath(i, length)}) })
	}
	const full = "is full" // directories count toward the limit of the store
	n.accepts("Set", 5000, set(store.MaxPath).read, full)
	n.accepts("HTTP PUT", 500, func(ctx context.Context, i int) error {
		return n.web("PUT", "/v1/files"+deepPath(i, store.MaxPath), nil)(ctx, i)
	}, full)
	n.accepts("etcd Put", 500, n.open(pb.KV_Put_FullMethodName, func(i int) []byte {
		key := strings.TrimSuffix(strings.TrimPrefix(deepPath(i, store.MaxPath), "/etcd"), "=")
		return encode(&pb.PutRequest{Key: []byte(key)})
	}).read, "space exceeded")
	n.serves("List", 4, n.rpc(listMethod, &doozerpb.ListRequest{Glob: "/etcd/**"}))
	n.refuses("Set", 500, "too long", set(store.MaxPath+1).read)
	n.refuses("Get of 15 MiB", 200, "too long", n.rpc(doozerpb.Doozer_Get_FullMethodName, &doozerpb.GetRequest{Path: "/" + strings.Repeat("a", 15<<20)}))
	n.refuses("HTTP PUT", 500, "too long", n.web("PUT", "/v1/files"+deepPath(0, store.MaxPath+1), nil))
	n.refuses("etcd Put", 500, "too large", n.rpc(pb.KV_Put_FullMethodName, &pb.PutRequest{Key: make([]byte, store.MaxPath)}))

	// The files that exist can be read and deleted.
	var all client.Txn
	for f, err := range n.db.Walk(n.ctx, "/etcd/**") {
		n.check(err)
		all.Do = append(all.Do, client.DelOp(f.Path))
	}
	_, err := n.db.Txn(n.ctx, all)
	n.check(err)
}

// sets returns a transaction that sets count empty files.
func sets(count int, path func(i int) string) *doozerpb.TxnRequest {
	txn := new(doozerpb.TxnRequest)
	for i := range count {
		txn.Ops = append(txn.Ops, &doozerpb.Op{Path: path(i)})
	}
	return txn
}

// asJSON converts the result of sets. Conditions must be on directories.
func asJSON(txn *doozerpb.TxnRequest) []byte {
	var conds, ops []string
	for _, c := range txn.Conditions {
		conds = append(conds, fmt.Sprintf(`{"path":%q,"dir_rev":%d}`, c.Path, c.If.Rev))
	}
	for _, op := range txn.Ops {
		ops = append(ops, fmt.Sprintf(`{"set":%q,"value":""}`, op.Path))
	}
	return fmt.Appendf(nil, `{"message":%q,"if":[%s],"do":[%s]}`, txn.Message, strings.Join(conds, ","), strings.Join(ops, ","))
}

// eachWay returns the calls that send txn to the client port and the web port.
func (n *node) eachWay(txn *doozerpb.TxnRequest) map[string]call {
	return map[string]call{
		"Txn":      n.rpc(txnMethod, txn),
		"Do":       n.doTxn(encode(txn)),
		"HTTP txn": n.web("POST", "/v1/txn", asJSON(txn)),
	}
}

// longMessages uses the fact that each change of a transaction repeats its message.
func longMessages(n *node) {
	n.watch("/etcd")
	txn := sets(2000, keyFile)
	txn.Message = strings.Repeat(`"`, store.MaxMessage)
	for name, c := range n.eachWay(txn) {
		n.accepts(name, 30, c)
	}
	txn.Message += "."
	for name, c := range n.eachWay(txn) {
		n.refuses(name, 100, "the message has more than", c)
	}
}

func largeTransactions(n *node) {
	n.watch("/etcd")
	for name, c := range n.eachWay(sets(store.MaxTxnParts, keyFile)) {
		n.accepts(name, 100, c)
	}
	conds := sets(store.MaxTxnParts, keyFile)
	for _, op := range conds.Ops {
		conds.Conditions = append(conds.Conditions, &doozerpb.Condition{Path: op.Path, If: &doozerpb.If{}})
	}
	n.accepts("Txn with conditions", 100, n.rpc(txnMethod, conds))
	n.accepts("etcd DeleteRange", 100, n.rpc(pb.KV_DeleteRange_FullMethodName, &pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, PrevKv: true}))
	puts := func(count int) *pb.TxnRequest {
		txn := new(pb.TxnRequest)
		for i := range count {
			put := &pb.PutRequest{Key: fmt.Append(nil, "/", i), Value: make([]byte, 1400), PrevKv: true}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		return txn
	}
	n.accepts("etcd Txn", 100, n.rpc(pb.KV_Txn_FullMethodName, puts(1024)))
	n.refuses("etcd Txn", 100, "too many operations", n.rpc(pb.KV_Txn_FullMethodName, puts(1025)))

	for name, c := range n.eachWay(sets(store.MaxTxnParts+1, keyFile)) {
		n.refuses(name, 100, "65535", c)
	}
	empty := func(size int) []byte { return bytes.Repeat(field(2, nil), size/2) }
	n.refuses("Txn of empty parts", 100, "65535", n.open(txnMethod, same(empty(15<<20))).read)
	n.refuses("Txn of fewer empty parts", 1000, "65535", n.open(txnMethod, same(empty(500_000))).read)
	n.refuses("Do of empty parts", 100, "65535", n.doTxn(empty(15<<20)))
	n.refuses("Await of empty parts", 100, "parts", n.open(doozerpb.Doozer_Await_FullMethodName, same(bytes.Repeat(field(3, nil), 7<<20))).read)
	n.refuses("Watches of empty parts", 100, "parts", n.open(doozerpb.Doozer_Watches_FullMethodName, same(bytes.Repeat(field(1, nil), 7<<20))).read)
	n.refuses("etcd Txn of empty parts", 500, "parts", n.open(pb.KV_Txn_FullMethodName, same(empty(2<<20-8))).read)
	n.refuses("HTTP txn of empty parts", 100, "65535", n.web("POST", "/v1/txn", []byte(`{"do":[{}`+strings.Repeat(",{}", 5<<20)+"]}")))
	n.refuses("etcd JSON of empty parts", 100, "too many operations", n.web("POST", "/v3/kv/txn", []byte(`{"compare":[{}`+strings.Repeat(",{}", 1<<20)+"]}")))
}

func manyDirectories(n *node) {
	n.watch("/etcd")
	const perFile = 32
	txn := func(caller, files int) *doozerpb.TxnRequest {
		return sets(files, func(i int) string { return fmt.Sprintf("/etcd/%x-%x%s=", caller, i, strings.Repeat("/a", perFile)) })
	}
	const files = store.MaxWriteDirs/perFile - 1 // /etcd is a directory too
	n.accepts("Txn", 100, n.open(txnMethod, func(i int) []byte { return encode(txn(i, files)) }).read, "is full")
	for name, c := range n.eachWay(txn(0, files+1)) {
		n.refuses(name, 100, "more than 262144 directories", c)
	}
	deep := new(pb.TxnRequest)
	for i := range 300 {
		put := &pb.PutRequest{Key: fmt.Appendf(nil, "/%d%s", i, strings.Repeat("/a", 1000))}
		deep.Success = append(deep.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	n.refuses("etcd Txn", 100, "more than 262144 directories", n.rpc(pb.KV_Txn_FullMethodName, deep))
}

func prefixConditions(n *node) {
	const files = store.MaxVisits / 10
	rev, err := n.create(files, func(i int) string { return fmt.Sprintf("/etcd/k%x=", i) }, nil)
	n.check(err)
	n.watch("/etcd")
	conds := func(count int) *doozerpb.TxnRequest {
		txn := new(doozerpb.TxnRequest)
		for range count {
			txn.Conditions = append(txn.Conditions, &doozerpb.Condition{Path: "/etcd/k**", If: &doozerpb.If{Kind: doozerpb.If_DIR_UNCHANGED, Rev: rev}})
		}
		return txn
	}
	for name, c := range n.eachWay(conds(10)) {
		n.accepts(name, 900, c)
	}
	for name, c := range n.eachWay(conds(11)) {
		n.refuses(name, 900, "more than 1000000 entries", c)
	}
	count := allKeys()
	count.CountOnly = true
	ranges := new(pb.TxnRequest)
	for range 16 {
		ranges.Success = append(ranges.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: count}})
	}
	n.serves("etcd counts", 50, n.rpc(pb.KV_Txn_FullMethodName, ranges))
}

// fullStore fills the store with the smallest files that count in full, and reads all of them.
func fullStore(n *node) {
	began := time.Now()
	_, err := n.create(1_000_000, keyFile, make([]byte, 768))
	if !errors.Is(err, client.ErrTooLarge) {
		n.t.Fatalf("a million files of 1 KiB: %v, want a full store", err)
	}
	n.report("filling the store", "done", began)
	n.watch("/etcd")
	more := sets(store.MaxTxnParts, func(i int) string { return keyFile(-i) })
	for name, c := range n.eachWay(more) {
		n.refuses(name, 50, "is full", c)
	}
	n.serves("List", 4, n.rpc(listMethod, &doozerpb.ListRequest{Glob: "/**", Values: true}))
	n.serves("HTTP list", 2, n.web("GET", "/v1/list?glob=/**", nil))
	n.serves("etcd RangeStream", 4, n.rpc(pb.KV_RangeStream_FullMethodName, allKeys()))
	n.serves("etcd Range", 3, n.rpc(rangeMethod, allKeys()))
	twice := new(pb.TxnRequest)
	for range 1024 {
		twice.Success = append(twice.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: allKeys()}})
	}
	n.refuses("etcd Txn that reads all keys many times", 4, "too large", n.rpc(pb.KV_Txn_FullMethodName, twice))
}

func fullHistory(n *node) {
	first := n.set(keyFile(0), nil)
	for range 30 { // 2 million changes
		_, err := n.create(store.MaxTxnParts, keyFile, nil)
		n.check(err)
	}
	last := n.set(keyFile(0), nil)
	n.watch("/etcd")
	n.serves("Log", 1000, n.open(logMethod, same(encode(&doozerpb.LogRequest{Glob: "/**", From: last - 4}))).first)
	n.serves("Log with a limit", 20, n.open(logMethod, same(encode(&doozerpb.LogRequest{Glob: "/**", Limit: 1 << 30}))).first)
	n.serves("HTTP log", 200, n.web("GET", fmt.Sprint("/v1/log?glob=/**&from=", last-2), nil))
	n.refuses("Log", 1000, "OutOfRange", n.rpc(logMethod, &doozerpb.LogRequest{Glob: "/etcd/**", From: first}))
	n.refuses("HTTP log", 500, "TOO_LATE", n.web("GET", fmt.Sprint("/v1/log?glob=/etcd/**&from=", first), nil))
	old := allKeys()
	old.Revision = first
	n.refuses("etcd Range", 1000, "compacted", n.rpc(rangeMethod, old))
}

// manyClients registers five times as many clients as the cluster remembers.
func manyClients(n *node) {
	n.watch("/etcd")
	register := n.rpc(doozerpb.Doozer_Register_FullMethodName, &doozerpb.RegisterRequest{})
	n.serves("Register", store.DefaultMaxClients/2, func(ctx context.Context, i int) (err error) {
		for range 10 {
			err = cmp.Or(err, register(ctx, i))
		}
		return err
	})
	n.serves("HTTP clients", 900, n.web("POST", "/v1/clients", nil))
	n.refuses("a forgotten client", 100, "expired", n.rpc(setMethod, &doozerpb.SetRequest{Path: smallFile, Id: &doozerpb.WriteId{Client: 1, Seq: 1}}))
}

// pendingWrites sends twice as many small writes at once as the node takes, and then large ones.
func pendingWrites(n *node) {
	n.watch("/etcd")
	flood := func(writes, size int) call {
		var many doozerpb.DoRequest
		for i := range writes {
			set := &doozerpb.SetRequest{Path: fmt.Sprint("/flood/", i), Value: make([]byte, size)}
			many.Requests = append(many.Requests, &doozerpb.Request{Tag: uint64(i + 1), Op: &doozerpb.Request_Set{Set: set}})
		}
		return n.rpc(doozerpb.Doozer_Do_FullMethodName, &many)
	}
	n.accepts("small writes", 100, flood(4096, 0))
	n.accepts("large writes", 100, flood(15, store.DefaultMaxValue))
}
