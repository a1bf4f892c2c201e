package httpsession

import (
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/registry"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// authorizeInstance prepares a request for the caller's instance of a service, and
// returns the path of its file.
func (c *call) authorizeInstance() (path string, err error) {
	if err := c.checkSession(); err != nil {
		return "", err
	}
	if err := owned.CheckName(c.name); err != nil {
		return "", err
	}
	path = fmt.Sprintf("%s/%s/%s-%d", registry.Dir, c.name, c.Session, c.Place)
	return path, c.authorize(WriteFile, path)
}

// isInstancePath reports whether join could have written the file at p for the caller's session.
func (c *call) isInstancePath(p string) bool {
	service := path.Base(path.Dir(p))
	place, ok := strings.CutPrefix(p, registry.Dir+"/"+service+"/"+c.Session+"-")
	_, err := strconv.Atoi(place)
	return ok && err == nil && owned.CheckName(service) == nil
}

// ownsInstance reports whether an instance that the session lists exists, and is the caller's. Its
// name doesn't prove that, since a forged session can have any id.
func (c *call) ownsInstance(path string) (bool, error) {
	f, err := c.st.Get(c.ctx, path)
	if errors.Is(err, client.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return c.identity == "" || f.Message == c.message() || f.Author == c.identity, nil
}

// joinResponse is the response to PUT /v1/services/NAME.
type joinResponse struct {
	heartbeatAck
	Path string `json:"path"`
}

// join serves PUT /v1/services/NAME. It replaces an instance with the same place.
func (c *call) join() (int, any, error) {
	path, err := c.authorizeInstance()
	if err != nil {
		return 0, nil, err
	}
	value, err := registry.Instance{Addr: c.Addr, Meta: c.Meta}.Encode()
	if err != nil {
		return 0, nil, err
	}
	f, err := c.change(func(f *sessionFile) (client.Txn, error) {
		if !slices.Contains(f.Instances, path) {
			f.Instances = append(f.Instances, path)
		}
		if len(f.Instances) > maxInstances {
			return client.Txn{}, newError(doozerpb.Code_TOO_LARGE, path, "a session can register at most %d instances: use another session", maxInstances)
		}
		return client.Txn{Do: []client.Op{client.SetOp(path, value)}}, nil
	})
	if err != nil {
		return 0, nil, err
	}
	return http.StatusOK, joinResponse{c.acknowledge(f), path}, nil
}

// leave serves DELETE /v1/services/NAME.
func (c *call) leave() (int, any, error) {
	path, err := c.authorizeInstance()
	if err != nil {
		return 0, nil, err
	}
	f, err := c.change(func(f *sessionFile) (t client.Txn, err error) {
		f.Instances = slices.DeleteFunc(f.Instances, func(p string) bool { return p == path })
		err = c.deleteIfExists(&t, path)
		return t, err
	})
	if err != nil {
		return 0, nil, err
	}
	return http.StatusOK, releaseResponse{c.acknowledge(f), true}, nil
}

// instancesResponse is the response to GET /v1/services/NAME.
type instancesResponse struct {
	Instances []instanceInfo `json:"instances"`
}

type instanceInfo struct {
	Addr  string            `json:"addr"`
	Meta  map[string]string `json:"meta,omitempty"`
	Path  string            `json:"path"`
	Since time.Time         `json:"since"`
}

// listInstances serves GET /v1/services/NAME.
func (c *call) listInstances() (int, any, error) {
	if err := owned.CheckName(c.name); err != nil {
		return 0, nil, err
	}
	dir := registry.Dir + "/" + c.name
	if err := c.authorize(ReadDir, dir); err != nil {
		return 0, nil, err
	}
	files, err := recipe.List(c.ctx, c.st, dir+"/*")
	if err != nil {
		return 0, nil, err
	}
	if len(files) > 0 {
		c.reapService(dir, taskLinger)
	}
	list := instancesResponse{Instances: []instanceInfo{}}
	for _, in := range registry.Instances(files) {
		list.Instances = append(list.Instances, instanceInfo{in.Addr, in.Meta, in.Path, in.Since.UTC()})
	}
	return http.StatusOK, list, nil
}
