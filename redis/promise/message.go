package promise

import (
	"encoding/json"
	"io"
	"net/http"

	"github.com/doozer-store/doozer/client/failover"
)

// Path is the HTTP path at which an agent answers requests for promises.
const Path = "/promise"

// Command is the command with which agents request promises at the Sentinel port.
// Its arguments are the signature and the request. The response has both on two
// lines.
const Command = "DOOZER.PROMISE"

// message is both the request and the response.
type message struct {
	Group string `json:"group"`
	Epoch int64  `json:"epoch"`
	Node  string `json:"node"`
	// ForMs is the requested duration in milliseconds. Zero only asks whether the
	// agent could promise.
	ForMs int64 `json:"for_ms"`
	// Floor is the position that the next master must have reached. The master can't
	// publish it in the store during an outage.
	Floor failover.Position `json:"floor,omitzero"`
	// To is the node that receives the request. Seq grows with each request of a
	// master, so that old requests can't be replayed. Nonce makes each request
	// unique.
	To    string `json:"to,omitempty"`
	Seq   int64  `json:"seq,omitempty"`
	Nonce string `json:"nonce,omitempty"`
	OK    bool   `json:"ok"`
	Why   string `json:"why,omitempty"`
}

// Handler answers requests of the masters of several groups at Path. of returns the
// Peer for a group's name, or nil.
func Handler(of func(group string) *Peer) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Method != http.MethodPost {
			w.Header().Set("Allow", "POST")
			http.Error(w, "POST", http.StatusMethodNotAllowed)
			return
		}
		asked, err := io.ReadAll(io.LimitReader(req.Body, maxMessage))
		var body []byte
		var mac string
		if err == nil {
			body, mac, err = answer(of, asked, req.Header.Get(macHeader))
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if mac != "" {
			w.Header().Set(macHeader, mac)
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(body) // without a response, the master has no promise
	})
}

// Answer returns the response to a Command. of returns the Peer for a group's name,
// or nil.
func Answer(of func(group string) *Peer, signature, request string) (response string, err error) {
	body, mac, err := answer(of, []byte(request), signature)
	return mac + "\n" + string(body), err
}

// answer returns the response to a request, and the signatures of both. A
// response to an unsigned request is not signed.
func answer(of func(group string) *Peer, asked []byte, signature string) (body []byte, mac string, err error) {
	var m message
	if err := json.Unmarshal(asked, &m); err != nil {
		return nil, "", err
	}
	p := of(m.Group)
	proven := p != nil && p.secret.verify(signature, requestLabel, asked)
	m.Why = "no agent of this group"
	if p != nil {
		m.Why = p.promise(&m, proven)
	}
	m.OK = m.Why == ""
	if body, err = json.Marshal(m); err == nil && proven {
		mac = p.secret.sign(responseLabel, p.secret.mac(requestLabel, asked), body)
	}
	return body, mac, err
}
