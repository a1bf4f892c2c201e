package keys

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/format/usertext"
)

// Renew replaces the keys of the named nodes in their files in dir. Without names,
// it replaces the keys of all nodes there. Renew returns the files that it has changed.
// If a file belongs to another cluster than the signing key, Renew changes no file.
//
// The signing key stays. Clients trust it for as long as they keep their files, so a
// successor would revoke nothing. It would only lengthen the chain that nodes send, and
// TLS libraries limit that. A stored signing key may have such a chain already.
// Renew keeps it, because key files that were issued before depend on it.
func Renew(dir string, names []string) (changed []string, err error) {
	ca, known, err := readSigner(dir)
	if err != nil {
		return nil, err
	}
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = filepath.Join(dir, NodeFile(name))
		if _, err := os.Stat(paths[i]); errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s is missing: copy it here, or create a new one with 'doozerd init --add %s=HOST'", paths[i], name)
		}
	}
	if len(names) == 0 {
		if paths, err = nodeFiles(dir); err != nil {
			return nil, err
		}
	}
	nodes, err := readNodes(dir, paths, known)
	if err != nil {
		return nil, err
	}
	for i, path := range paths {
		leaf := nodes[i].cert.Leaf
		node, err := newKey(&x509.Certificate{
			Subject: leaf.Subject, KeyUsage: leaf.KeyUsage, ExtKeyUsage: leaf.ExtKeyUsage,
			URIs: leaf.URIs, DNSNames: leaf.DNSNames, IPAddresses: leaf.IPAddresses,
		}, ca)
		if err != nil {
			return changed, err
		}
		text, err := textOfFile(path)
		if err != nil {
			return changed, err
		}
		if err := replace(path, text+node.ownPEM()+certsPEM(known...)); err != nil {
			return changed, err
		}
		changed = append(changed, path)
	}
	return changed, nil
}

// AddNode creates the file of a new node that joins the cluster whose files are in
// dir. It returns the path. Running nodes accept the new node because of its
// certificate.
func AddNode(dir string, m Member) (path string, err error) {
	ca, known, err := readSigner(dir)
	if err != nil {
		return "", err
	}
	others, err := nodeFiles(dir)
	if err != nil {
		return "", err
	}
	files, err := readNodes(dir, others, known)
	if err != nil {
		return "", err
	}
	nodes := clientAddrs(append(files, &File{Listen: m.Client}))
	by := slices.DeleteFunc(slices.Clone(nodes), func(addr string) bool { return addr == m.Client })
	if len(by) == 0 { // flags set other ports for one of the nodes
		by = nodes
	}
	text := nodeLines(m, "join    "+strings.Join(by, ","), nodes)
	for key, name := range files[0].admins {
		text += "admin   " + name + " " + key + "\n"
	}
	node, err := newNode(ca, m)
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, NodeFile(m.Name))
	if _, err := os.Lstat(path); err == nil {
		return "", fmt.Errorf("%s exists: if that node is gone for good, move its file away first", path)
	}
	return path, writeNew(map[string]string{path: text + node.ownPEM() + certsPEM(known...)})
}

// enoughAddrs is the number of addresses at which clientAddrs stops adding older
// ones. It is the maximum number of voters.
const enoughAddrs = 5

// clientAddrs returns the addresses at which clients find the nodes with the given
// files. Older addresses from the files follow. They may belong to nodes whose
// files are elsewhere, or to machines that are gone.
func clientAddrs(files []*File) (list []string) {
	for _, f := range files {
		if host, _, err := net.SplitHostPort(f.Listen); err == nil && host != "" && !net.ParseIP(host).IsUnspecified() && !slices.Contains(list, f.Listen) {
			list = append(list, f.Listen)
		}
	}
	for _, f := range slices.Backward(files) { // the last file may be newer
		for _, addr := range f.Nodes {
			if len(list) < enoughAddrs && !slices.Contains(list, addr) {
				list = append(list, addr)
			}
		}
	}
	return list
}

// nodesLine returns the line of a key file that names the addresses for clients.
func nodesLine(addrs []string) string { return "nodes   " + strings.Join(addrs, ",") + "\n" }

// UpdateClient writes the current addresses of the nodes whose files are in dir to
// the key file of a client. It reports whether the file has changed. A file that is
// missing, belongs to another cluster or has StayNamed stays as it is.
func UpdateClient(dir, path string) (changed bool, err error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return false, err
	}
	_, known, err := readSigner(dir)
	if err != nil {
		return false, err
	}
	client, err := read(path)
	if err != nil {
		return false, err
	}
	if client.pki || !client.trusts(known) || client.Stay == StayNamed {
		return false, nil
	}
	others, err := nodeFiles(dir)
	if err != nil {
		return false, err
	}
	files, err := readNodes(dir, others, known)
	if err != nil {
		return false, err
	}
	files = append(files, client)
	addrs := clientAddrs(files)
	web := webAddrs(files)
	if slices.Equal(addrs, client.Nodes) && web == client.Web {
		return false, nil
	}
	data, err := usertext.ReadFile(path)
	if err != nil {
		return false, err
	}
	text, keys, _ := strings.Cut(string(data), "-----BEGIN")
	lines := slices.DeleteFunc(strings.SplitAfter(text, "\n"), func(line string) bool {
		words := strings.Fields(line)
		return len(words) > 0 && (words[0] == "nodes" || words[0] == "web")
	})
	if err := replace(path, strings.Join(lines, "")+clientLines(addrs, web)+"-----BEGIN"+keys); err != nil {
		return false, err
	}
	return true, errors.Join(os.Chmod(path, info.Mode().Perm()), keepOwner(path, info))
}

// AddClient creates the key of another client, dir/NAME.key, and adds it to the
// files of the nodes in dir. It returns the files that it has created or changed.
// It writes the key last, so that a call that failed can be repeated. The failed
// call may have added an unused key to some files, which does no harm.
func AddClient(dir, name string) (changed []string, err error) {
	if strings.ContainsAny(name, " \t\r\n/") || name == "" {
		return nil, fmt.Errorf("%q is not a valid client name: use letters, digits, '-', '_' or '.'", name)
	}
	nodes, err := nodeFiles(dir)
	if err != nil {
		return nil, err
	}
	var files []*File
	for _, path := range nodes {
		f, err := read(path)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	file, key, err := newClient(files[0], clientLines(clientAddrs(files), webAddrs(files)), name)
	if err != nil {
		return nil, err
	}
	keyPath := filepath.Join(dir, name+".key")
	if _, err := os.Lstat(keyPath); err == nil {
		return nil, fmt.Errorf("%s exists: choose another name, or move the file away", keyPath)
	}
	for _, path := range nodes {
		data, err := usertext.ReadFile(path)
		if err != nil {
			return changed, err
		}
		line := "admin   " + name + " " + key + "\n-----BEGIN"
		if err := replace(path, strings.Replace(string(data), "-----BEGIN", line, 1)); err != nil {
			return changed, err
		}
		changed = append(changed, path)
	}
	if err := writeNew(map[string]string{keyPath: string(file)}); err != nil {
		return changed, err
	}
	return append([]string{keyPath}, changed...), nil
}

// NewClient creates a key file for another client. path is an existing key file of
// the same cluster. NewClient returns the content of the new file, and the
// fingerprint by which nodes identify the client.
func NewClient(path, name string) (file []byte, key string, err error) {
	if path == "" {
		return nil, "", errors.New("creating a key needs a key of the cluster: name your key file with -a")
	}
	f, err := read(path)
	switch {
	case err != nil:
		return nil, "", err
	case f.pki:
		return nil, "", fmt.Errorf("%s was issued by your own PKI: let the PKI issue the client's certificate too", path)
	}
	return newClient(f, clientLines(f.Nodes, webAddrs([]*File{f})), name)
}

// newClient is like NewClient. lines is the result of clientLines.
func newClient(f *File, lines, name string) (file []byte, key string, err error) {
	client, err := newKey(&x509.Certificate{Subject: pkix.Name{CommonName: name}}, nil)
	if err != nil {
		return nil, "", err
	}
	return []byte(clientText + lines + client.ownPEM() + f.rootsPEM()), fingerprint(client.cert), nil
}

// rootsPEM returns the certificates that f trusts as PEM blocks.
func (f *File) rootsPEM() (text string) {
	for _, root := range f.roots {
		text += certsPEM(root.Raw)
	}
	return text
}

// readSigner reads the signing key in dir and its certificates. The key's own
// certificate is the first.
func readSigner(dir string) (*signer, [][]byte, error) {
	path := filepath.Join(dir, SigningFile)
	data, err := usertext.ReadFile(path)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: this file signs the keys of nodes; name its directory with --dir", err)
	}
	pair, err := tls.X509KeyPair(data, data)
	if err != nil {
		return nil, nil, fmt.Errorf("%s is damaged: %w", path, err)
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return nil, nil, fmt.Errorf("%s has the wrong type of key: use the file that 'doozerd init' made", path)
	}
	return &signer{key: key, cert: pair.Leaf}, pair.Certificate, nil
}

// readNodes reads the node files at paths. known has the certificates of the
// signing key in dir. readNodes returns an error if a file belongs to another
// cluster.
func readNodes(dir string, paths []string, known [][]byte) ([]*File, error) {
	var files []*File
	for _, path := range paths {
		f, err := read(path)
		if err != nil {
			return nil, err
		}
		if !f.trusts(known) {
			return nil, fmt.Errorf("%s belongs to another cluster than %s: nothing was changed; use files from the same 'doozerd init'",
				path, filepath.Join(dir, SigningFile))
		}
		files = append(files, f)
	}
	return files, nil
}

// trusts reports whether f has one of the certificates of a signing key, and
// therefore belongs to the same cluster.
func (f *File) trusts(known [][]byte) bool {
	return slices.ContainsFunc(f.roots, func(root *x509.Certificate) bool {
		return slices.ContainsFunc(known, func(c []byte) bool { return bytes.Equal(c, root.Raw) })
	})
}

func nodeFiles(dir string) ([]string, error) {
	paths, err := filepath.Glob(filepath.Join(dir, NodeFile("*")))
	if err == nil && len(paths) == 0 {
		err = fmt.Errorf("%s has no node files, such as %s: name their directory with --dir", dir, NodeFile("a"))
	}
	return paths, err
}

// textOfFile returns the text before the first PEM block of a file.
func textOfFile(path string) (string, error) {
	data, err := usertext.ReadFile(path)
	text, _, _ := bytes.Cut(data, []byte("-----BEGIN"))
	return string(text), err
}

// WritePEM writes the key to the files tls.crt, tls.key and ca.crt in dir, for
// programs that need separate files. It never replaces a file.
func (f *File) WritePEM(dir string) error {
	key, err := x509.MarshalPKCS8PrivateKey(f.cert.PrivateKey)
	if err != nil {
		return err
	}
	return writeNew(map[string]string{
		filepath.Join(dir, certFile): certsPEM(f.cert.Certificate...),
		filepath.Join(dir, keyFile):  string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
		filepath.Join(dir, rootFile): f.rootsPEM(),
	})
}

// Fingerprint returns the fingerprint of the public key, as node files contain it.
func (f *File) Fingerprint() string { return fingerprint(f.cert.Leaf) }

// Signers returns the fingerprints of the cluster's signing keys. It returns nil with the user's own
// PKI, which several clusters may share.
func (f *File) Signers() (prints []string) {
	if f.pki {
		return nil
	}
	for _, root := range f.roots {
		prints = append(prints, fingerprint(root))
	}
	return prints
}

// defaultWebPort is the port of doozerd's default for --web.
const defaultWebPort = "8000"

// webAddr returns the address at which clients find the web port of a node that
// listens for clients on listen. web is the value of its --web, or "". The default
// is on loopback. To open the port to other machines, operators change the host but
// not the port, so the result has the host of listen. webAddr returns "" if the
// address is unknown.
func webAddr(listen, web string) string {
	host, _, err := net.SplitHostPort(listen)
	port := defaultWebPort
	if web != "" {
		given, p, err := net.SplitHostPort(web)
		if err != nil || p == "0" { // "false", or any free port
			return ""
		}
		port = p
		if ip := net.ParseIP(given); given != "" && given != "localhost" && (ip == nil || !ip.IsUnspecified() && !ip.IsLoopback()) {
			return web
		}
	}
	if ip := net.ParseIP(host); err != nil || host == "" || ip != nil && ip.IsUnspecified() {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// webAddrs returns the addresses of the web ports in files, separated by commas.
// files are those of nodes, and possibly an older file of a client. Like clientAddrs,
// webAddrs adds only a few addresses from that file.
func webAddrs(files []*File) string {
	var list []string
	for _, f := range files {
		addrs := []string{webAddr(f.Listen, f.Web)}
		limit := len(files)
		if f.Name == "" {
			addrs = strings.Split(f.Web, ",")
			limit = enoughAddrs
		}
		for _, addr := range addrs {
			if addr != "" && !slices.Contains(list, addr) && len(list) < limit {
				list = append(list, addr)
			}
		}
	}
	return strings.Join(list, ",")
}

// clientLines returns the lines of a client's key file that name the addresses of
// the nodes. web may be empty.
func clientLines(addrs []string, web string) string {
	if web == "" {
		return nodesLine(addrs)
	}
	return nodesLine(addrs) + "web     " + web + "\n"
}
