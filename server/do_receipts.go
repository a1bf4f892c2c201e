package server

import (
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/doozer-store/doozer/internal/sys/transfer"
)

// uploadReporter is implemented by the AuthInfo of connections to the client port.
type uploadReporter interface {
	OnUpload(fn func()) (stop func())
}

// sendReceipts makes the sender confirm the progress of uploads until stop is called,
// if the client has asked for that. A receipt is a DoResponse without responses.
//
// On a slow link, a client's ping waits behind its large request. Without receipts, the
// client would take this node for a hung node.
func (d *doStream) sendReceipts() (stop func()) {
	asked := len(metadata.ValueFromIncomingContext(d.ctx, transfer.ReceiptsHeader)) > 0
	p, ok := peer.FromContext(d.ctx)
	if !asked || !ok {
		return func() {}
	}
	conn, ok := p.AuthInfo.(uploadReporter)
	if !ok {
		return func() {}
	}
	return conn.OnUpload(func() {
		d.receiptDue.Store(true)
		d.signal()
	})
}
