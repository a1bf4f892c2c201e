package boot

import (
	"errors"
	"fmt"

	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/server/address"
)

// openKeys reads the keys in NodeFile or TLS, if one is set. The settings in a
// node's file become the defaults of the corresponding fields.
func (c *Config) openKeys() (err error) {
	switch {
	case c.NodeFile != "" && c.TLS != "":
		return errors.New("--node and --tls exclude each other: the node's file already has a certificate")
	case len(c.Admins) > 0 && c.TLS == "":
		return errors.New("--admin needs --tls DIR: it names clients by their certificates")
	case c.TLS != "":
		if c.keys, err = keys.Open(c.TLS, c.Logger); err != nil {
			return fmt.Errorf("--tls: %w", err)
		}
	case c.NodeFile != "":
		if c.keys, err = keys.Open(c.NodeFile, c.Logger); err != nil {
			return fmt.Errorf("--node: %w", err)
		}
		f := c.keys.File()
		if f.Name == "" || f.Cluster == "" && f.Join == "" {
			return fmt.Errorf("--node: %s is a client's key or a directory: name the file of this node, such as %s", c.NodeFile, keys.NodeFile("a"))
		}
		setDefault(&c.Name, f.Name)
		setDefault(&c.Cluster, f.Cluster)
		setDefault(&c.Join, f.Join)
		setDefault(&c.Listen, f.Listen)
		setDefault(&c.Web, f.Web)
	}
	return nil
}

// logKeyWarnings logs the problems that a node has at its start.
func (n *Node) logKeyWarnings() {
	for _, p := range n.ownProblems() {
		if w := p.warning(); w != "" {
			n.cfg.Logger.Warn(w)
		}
	}
	if n.security.keys != nil && n.security.insecure {
		n.cfg.Logger.Info("callers without a key are served too (--insecure)")
	}
}

// ReloadKeys reads changed keys now, without waiting for the next connection. It
// reports whether the node has keys.
func (n *Node) ReloadKeys() bool {
	if n.security.keys == nil {
		return false
	}
	n.security.keys.Reload()
	return true
}

// CheckCluster returns an error unless list is a valid value of --cluster for a new
// cluster.
func CheckCluster(list string) error {
	_, err := address.ParseCluster(list)
	return err
}
