package web

import (
	"crypto/tls"
	"net"
	"net/http"
	"slices"
)

// A browser opens at most six HTTP/1.1 connections to a server, and each watch needs
// one. HTTP/2 carries many requests on one connection. But then the limit of
// connections no longer bounds the requests. A client also needs no credentials to
// keep a request in progress: it only has to leave the response unread. These limits
// restore the bound.
const (
	// maxHTTP2Conns is the maximum number of connections with HTTP/2. Further clients
	// are offered only HTTP/1.1.
	maxHTTP2Conns = 100
	// maxStreams is the maximum number of requests in progress on such a connection.
	// For further requests, a client waits or opens another connection. All HTTP/2
	// connections together thus have at most maxConns requests.
	maxStreams = maxConns / maxHTTP2Conns
	// maxUnreadBodies is the number of bytes of request bodies that a connection
	// buffers. The client waits until handlers have read them.
	maxUnreadBodies = 256 << 10
	// maxFrame is the size of the largest frame that a client can send, in bytes. It
	// is the minimum that the protocol allows.
	maxFrame = 16 << 10
)

func http2Config() *http.HTTP2Config {
	return &http.HTTP2Config{
		MaxConcurrentStreams:          maxStreams,
		MaxReadFrameSize:              maxFrame,
		MaxReceiveBufferPerConnection: maxUnreadBodies,
		MaxReceiveBufferPerStream:     maxUnreadBodies,
		// The deadline of a request can't reset its stream if the client reads
		// nothing at all.
		WriteByteTimeout: idleTimeout,
	}
}

// negotiate returns a configuration like base that selects HTTP/2 for up to
// maxHTTP2Conns connections.
func (s *Server) negotiate(base *tls.Config) *tls.Config {
	http1, http2 := base.Clone(), base.Clone()
	http1.NextProtos, http2.NextProtos = []string{"http/1.1"}, []string{"h2"}
	http1.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, _ := hello.Context().Value(connKey{}).(net.Conn)
		if slices.Contains(hello.SupportedProtos, "h2") && s.conns.reserveHTTP2(c) {
			return http2, nil
		}
		return nil, nil
	}
	return http1
}
