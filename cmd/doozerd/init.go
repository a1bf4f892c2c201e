package main

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/server/address"
)

// Default ports of the first node on a host. Further nodes on the same host use the
// next ones.
const (
	clientPort = 8046
	peerPort   = 8056
	webPort    = 8000
)

func (p *program) initCommand() *cobra.Command {
	var dir, key, client string
	var renew, add, ifMissing bool
	cmd := &cobra.Command{
		Use:   "init NAME=HOST[:PORT]...",
		Short: "Create the keys of a cluster",
		Long: `init creates the key files with which the nodes and the clients of a cluster
authenticate each other and encrypt their connections:

  NAME.node             for each node: copy it to its machine, for --node
  ~/.config/doozer/key  the administrator's client key: doozer finds it there
  cluster.key           signs the keys of nodes: keep it offline

All files are secret. init never replaces a file. PORT is the port for clients,
by default 8046. Nodes use PORT+10 among themselves.

--client creates the key of another administrator, NAME.key. Like the first
client key, it has all rights, and no access rule can limit or revoke it. For
programs, create keys with 'doozer access add' instead.

--renew replaces the keys of the named nodes or, without names, of all nodes. It
keeps cluster.key, and revokes nothing. --client and --renew change the files of
the nodes. Copy these to their machines; running nodes need no restart.

--add creates the file of a new node, or of a node that replaces a dead one on
another host. Started there with this file and an empty directory, the node
joins the running cluster. --add also updates the addresses of the nodes in
~/.config/doozer/key.`,
		Example: `  doozerd init a=h1 b=h2 c=h3
  doozerd --node a.node --data-dir /var/lib/doozer
  doozer status
  doozerd init --client ops
  doozerd init --renew a
  doozerd init --add d=h4
  doozerd --node d.node --data-dir /var/lib/doozer`,
		Args: cobra.ArbitraryArgs,
		RunE: func(_ *cobra.Command, args []string) error {
			if key == "" {
				key = keys.HomeFile(p.getenv)
			}
			switch {
			case ifMissing && (add || renew || client != ""):
				return errors.New("--if-missing can't be combined with --add, --client or --renew")
			case add && (renew || client != ""):
				return errors.New("--add can't be combined with --client or --renew")
			case add:
				return p.addNodes(dir, key, args)
			case client != "" && (renew || len(args) > 0):
				return errors.New("--client can't be combined with --renew or node names")
			case client != "":
				return p.addAdmin(dir, client)
			case renew:
				return p.renew(dir, args)
			}
			members, err := parseMembers(args)
			if err != nil {
				return err
			}
			if key == "" {
				return errors.New("can't find a home directory for the client key: name a file with --key FILE")
			}
			if ifMissing && haveKeys(dir, key, members) {
				fmt.Fprintf(p.stderr, "doozerd: keeping the keys in %s\n", dir)
				p.warn(otherAddresses(dir, members))
				return nil
			}
			return p.init(dir, key, members)
		},
	}
	cmd.Flags().StringVar(&dir, "dir", ".", "`directory` for cluster.key and the files of the nodes")
	cmd.Flags().BoolVar(&ifMissing, "if-missing", false, "keep the client key and the files of the named nodes if all exist, and warn if their hosts differ")
	cmd.Flags().StringVar(&key, "key", "", "`file` for the client key (default ~/.config/doozer/key)")
	cmd.Flags().StringVar(&client, "client", "", "create the key of another administrator, with all rights and this `name`")
	cmd.Flags().BoolVar(&add, "add", false, "create files for new nodes of the cluster whose files are in --dir")
	cmd.Flags().BoolVar(&renew, "renew", false, "replace the keys of the named nodes, or of all nodes")
	return cmd
}

// renew replaces the keys of the named nodes, or of all. In the second case its output
// begins with the signing key, because scripts may rely on that line.
func (p *program) renew(dir string, names []string) error {
	changed, err := keys.Renew(dir, names)
	if err != nil || len(names) > 0 {
		return p.printFiles(changed, err)
	}
	signing := filepath.Join(dir, keys.SigningFile)
	fmt.Fprintf(p.stderr, "doozerd: the nodes have new keys; %s has signed them, and is unchanged\n", signing)
	return p.printFiles(append([]string{signing}, changed...), nil)
}

// addAdmin creates the key of another administrator.
func (p *program) addAdmin(dir, name string) error {
	if err := p.printFiles(keys.AddClient(dir, name)); err != nil {
		return err
	}
	fmt.Fprintf(p.stderr, "doozerd: %s is an administrator whom no access rule can limit; for a program, use 'doozer access add'\n", name)
	return nil
}

// printFiles prints the names of the changed files, even if the command then
// failed.
func (p *program) printFiles(changed []string, err error) error {
	for _, path := range changed {
		fmt.Fprintln(p.stdout, path)
	}
	return err
}

func (p *program) init(dir, key string, members []keys.Member) error {
	if err := keys.Init(dir, key, members); err != nil {
		return fmt.Errorf("%w; use --dir and --key to write elsewhere", err)
	}
	for _, m := range members {
		fmt.Fprintf(p.stdout, "%s\tfor %s: doozerd --node %s --data-dir DIR\n", filepath.Join(dir, keys.NodeFile(m.Name)), m.Host, keys.NodeFile(m.Name))
	}
	fmt.Fprintf(p.stdout, "%s\tfor clients\n%s\tkeep it offline\n", key, filepath.Join(dir, keys.SigningFile))
	return nil
}

// haveKeys reports whether the client key and the files of all members exist. The signing
// key may be offline.
func haveKeys(dir, key string, members []keys.Member) bool {
	for _, m := range members {
		if _, err := os.Stat(filepath.Join(dir, keys.NodeFile(m.Name))); err != nil {
			return false
		}
	}
	_, err := os.Stat(key)
	return err == nil
}

// otherAddresses returns a warning for each member whose file has another address.
func otherAddresses(dir string, members []keys.Member) (warnings []string) {
	for _, m := range members {
		path := filepath.Join(dir, keys.NodeFile(m.Name))
		k, err := keys.Open(path, slog.New(slog.DiscardHandler))
		if err != nil {
			warnings = append(warnings, fmt.Sprintf("can't check the address of node %s: %v", m.Name, err))
		} else if have := k.File().Listen; have != m.Client {
			warnings = append(warnings, fmt.Sprintf("%s keeps the address %s, not %s: to replace the node, "+
				"move that file away, and run 'doozerd init --add %s=%s'", path, have, m.Client, m.Name, m.Client))
		}
	}
	return warnings
}

// parseMembers parses the first members of a cluster.
func parseMembers(args []string) ([]keys.Member, error) {
	members, cluster, err := readMembers(args)
	if err != nil {
		return nil, err
	}
	_, err = address.ParseMembers("the list", strings.Join(cluster, ","))
	return members, err
}

// readMembers parses NAME=HOST[:PORT] and also returns each member in the syntax of
// --cluster. Nodes on the same host get different ports.
func readMembers(args []string) ([]keys.Member, []string, error) {
	if len(args) == 0 {
		return nil, nil, errors.New("name the nodes and their hosts: doozerd init a=h1 b=h2 c=h3")
	}
	var members []keys.Member
	var cluster []string
	on := map[string]int{}
	for arg := range strings.SplitSeq(strings.Join(args, ","), ",") { // as in --cluster
		name, host, ok := strings.Cut(arg, "=")
		if !ok || host == "" {
			return nil, nil, fmt.Errorf("%q is not NAME=HOST[:PORT], such as a=h1", arg)
		}
		h, p, err := net.SplitHostPort(host)
		if err != nil {
			h = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
			if _, err := netip.ParseAddr(h); err != nil && strings.Contains(h, ":") {
				return nil, nil, fmt.Errorf("%q is not NAME=HOST[:PORT], such as a=h1", arg)
			}
		}
		host = h
		port := clientPort + on[host]
		if err == nil {
			if port, err = strconv.Atoi(p); err != nil || port < 1 || port > 65535-peerPort+clientPort {
				return nil, nil, fmt.Errorf("%q has no port from 1 to %d", arg, 65535-peerPort+clientPort)
			}
		}
		at := func(port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
		m := keys.Member{Name: name, Host: host, Client: at(port), Peer: at(port + peerPort - clientPort)}
		if on[host] > 0 {
			m.Web = net.JoinHostPort("127.0.0.1", strconv.Itoa(webPort+on[host]))
		}
		on[host]++
		members = append(members, m)
		cluster = append(cluster, name+"="+m.Peer)
	}
	return members, cluster, nil
}

// addNodes creates the files of nodes that will join, and adds their addresses to the
// client key, if it belongs to the cluster.
func (p *program) addNodes(dir, key string, args []string) error {
	members, cluster, err := readMembers(args)
	if err != nil {
		return err
	}
	for i, m := range members {
		if _, err := address.ParseMembers("the list", cluster[i]); err != nil {
			return err
		}
		path, err := keys.AddNode(dir, m)
		if err != nil {
			return err
		}
		fmt.Fprintf(p.stdout, "%s\tfor %s: doozerd --node %s --data-dir DIR\n", path, m.Host, keys.NodeFile(m.Name))
	}
	if key == "" {
		return nil
	}
	changed, err := keys.UpdateClient(dir, key)
	switch {
	case err != nil:
		fmt.Fprintf(p.stderr, "doozerd: the files of the nodes are complete, but the client key still has the old addresses: %v\n", err)
	case changed:
		fmt.Fprintf(p.stderr, "doozerd: updated the addresses of the nodes in %s; copy its 'nodes' and 'web' lines to the keys of other clients\n", key)
	}
	return nil
}

// getenv returns the last value of a variable, or "" if it is not set.
func (p *program) getenv(name string) (value string) {
	for _, kv := range p.env {
		if v, ok := strings.CutPrefix(kv, name+"="); ok {
			value = v
		}
	}
	return value
}
