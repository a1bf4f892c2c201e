package main

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/doozer-store/doozer/client"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// unaryConn makes unary calls without client IDs, like a generated stub. It uses
// the watches of doozer's client, because these need a stream in any case.
type unaryConn struct {
	doozerConn
	cc  *grpc.ClientConn
	api doozerpb.DoozerClient
}

// dialUnary connects to the leader. Watches use c.
func (d *doozer) dialUnary(c *client.Client) (conn, error) {
	cc, err := grpc.NewClient(d.addrs[d.dialed], grpc.WithTransportCredentials(insecure.NewCredentials()))
	return &unaryConn{Client: c, cc: cc, api: doozerpb.NewDoozerClient(cc)}, err
}

func (c *unaryConn) set(ctx context.Context, key string, value []byte) error {
	_, err := c.api.Set(ctx, &doozerpb.SetRequest{Path: key, Value: value})
	return err
}

func (c *unaryConn) get(ctx context.Context, key string) error {
	_, err := c.api.Get(ctx, &doozerpb.GetRequest{Path: key})
	return err
}

func (c *unaryConn) list(ctx context.Context, dir string) (n int, err error) {
	stream, err := c.api.List(ctx, &doozerpb.ListRequest{Dir: dir})
	if err != nil {
		return 0, err
	}
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return n, nil
		}
		if err != nil {
			return 0, err
		}
		n += len(r.GetFiles())
	}
}

func (c *unaryConn) close() {
	c.cc.Close()
	c.doozerConn.close()
}
