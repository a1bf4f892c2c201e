package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// httpConn is an HTTP/1.1 connection to a server. It can only set and get.
type httpConn struct {
	base   string // URL
	client http.Client
}

func newHTTPConn(base string) *httpConn {
	return &httpConn{base: base, client: http.Client{Transport: &http.Transport{MaxConnsPerHost: 1, DisableCompression: true}}}
}

// do sends a request and returns the body of the response.
func (c *httpConn) do(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, bytes.TrimSpace(body))
	}
	return body, err
}

func (c *httpConn) list(context.Context, string) (int, error) { return 0, errUnsupported }

func (c *httpConn) watch(context.Context, string, func(), func([]byte)) error { return errUnsupported }

func (c *httpConn) close() { c.client.CloseIdleConnections() }

// doozerHTTP uses doozer's web port.
type doozerHTTP struct{ *httpConn }

func (c doozerHTTP) set(ctx context.Context, key string, value []byte) error {
	_, err := c.do(ctx, http.MethodPut, "/v1/files"+key, value)
	return err
}

func (c doozerHTTP) get(ctx context.Context, key string) error {
	_, err := c.do(ctx, http.MethodGet, "/v1/files"+key, nil)
	return err
}

// etcdGateway uses etcd's JSON gateway. It doesn't decode the responses, so etcd's
// figures don't include that cost.
type etcdGateway struct{ *httpConn }

func (c etcdGateway) post(ctx context.Context, path, key string, value []byte) ([]byte, error) {
	body, err := json.Marshal(struct {
		Key   []byte `json:"key"`
		Value []byte `json:"value,omitempty"`
	}{[]byte(key), value})
	if err != nil {
		return nil, err
	}
	return c.do(ctx, http.MethodPost, path, body)
}

func (c etcdGateway) set(ctx context.Context, key string, value []byte) error {
	_, err := c.post(ctx, "/v3/kv/put", key, value)
	return err
}

func (c etcdGateway) get(ctx context.Context, key string) error {
	body, err := c.post(ctx, "/v3/kv/range", key, nil)
	if err == nil && !bytes.Contains(body, []byte(`"kvs"`)) {
		err = fmt.Errorf("get %s: no such key", key)
	}
	return err
}
