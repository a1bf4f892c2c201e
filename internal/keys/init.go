package keys

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/doozer-store/doozer/internal/format/nodeauthor"
	"github.com/doozer-store/doozer/internal/sys/random"
	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// Member describes a node of a new cluster.
type Member struct {
	Name, Host string
	// Client, Peer and Web are the node's addresses, host:port. Web may be empty.
	Client, Peer, Web string
}

// SigningFile is the name of the file with the key that signs the keys of nodes.
const SigningFile = "cluster.key"

// NodeFile returns the name of a node's file.
func NodeFile(name string) string { return name + ".node" }

// AnyNode is a name for which the certificate of every node is valid. Some gRPC
// clients can only check a fixed host name.
const AnyNode = "doozer"

// First lines of the files.
const (
	signingText = "# It signs the keys of nodes. Keep it offline, and secret.\n"
	clientText  = "# A key to a doozer cluster. Keep it secret; DOOZER_URI or -a names this file.\n"
)

// signer is a signing key with its certificate.
type signer struct {
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

// Init creates the files of a cluster. The files of the members and the signing key
// are in dir, and admin is the path for the key of the first client. If Init fails,
// it leaves no files. It never replaces a file.
func Init(dir, admin string, members []Member) error {
	ca, err := newSigner()
	if err != nil {
		return err
	}
	client, err := newKey(&x509.Certificate{Subject: pkix.Name{CommonName: "admin"}}, nil)
	if err != nil {
		return err
	}
	var nodes, cluster []string
	var own []*File
	for _, m := range members {
		own = append(own, &File{Name: m.Name, Listen: m.Client, Web: m.Web})
		nodes = append(nodes, m.Client)
		cluster = append(cluster, m.Name+"="+m.Peer)
	}
	files := map[string]string{
		filepath.Join(dir, SigningFile): signingText + ca.keyPEM() + certsPEM(ca.cert.Raw),
		admin:                           clientText + clientLines(nodes, webAddrs(own)) + client.ownPEM() + certsPEM(ca.cert.Raw),
	}
	for _, m := range members {
		text := nodeLines(m, "cluster "+strings.Join(cluster, ","), nodes) + "admin   admin " + fingerprint(client.cert) + "\n"
		node, err := newNode(ca, m)
		if err != nil {
			return err
		}
		files[filepath.Join(dir, NodeFile(m.Name))] = text + node.ownPEM() + certsPEM(ca.cert.Raw)
	}
	return writeNew(files)
}

// Keys never expire, so they don't depend on a clock that may be wrong.
var (
	begin = time.Unix(0, 0).UTC()
	end   = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
)

// newKey creates a key and its certificate. The signer is by. If by is nil, the
// certificate is self-signed.
func newKey(template *x509.Certificate, by *signer) (*signer, error) {
	return newKeyFor(template, by, begin, end)
}

// newKeyFor is like newKey, but limits the validity of the certificate.
func newKeyFor(template *x509.Certificate, by *signer, from, to time.Time) (*signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template.SerialNumber, _ = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120)) // never fails
	template.NotBefore, template.NotAfter = from, to
	template.BasicConstraintsValid = true
	s := &signer{key: key, cert: template}
	if by == nil {
		by = s
	}
	raw, err := x509.CreateCertificate(rand.Reader, template, by.cert, &key.PublicKey, by.key)
	if err != nil {
		return nil, err
	}
	s.cert, err = x509.ParseCertificate(raw)
	return s, err
}

// signerPrefix begins the name in the certificate of a signing key.
const signerPrefix = "doozer cluster "

// newSigner creates a signing key. Its name is random. Otherwise, the certificates
// of two clusters could be told apart only by their signatures.
func newSigner() (*signer, error) {
	return newKey(&x509.Certificate{
		Subject: pkix.Name{CommonName: signerPrefix + random.Hex(8)},
		IsCA:    true, KeyUsage: x509.KeyUsageCertSign,
	}, nil)
}

func newNode(ca *signer, m Member) (*signer, error) {
	template := &x509.Certificate{
		Subject:  pkix.Name{CommonName: nodeauthor.Of(m.Name)},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		URIs: []*url.URL{nodeURI(m.Name)}, DNSNames: []string{AnyNode},
	}
	if ip := net.ParseIP(m.Host); ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else {
		template.DNSNames = append(template.DNSNames, m.Host)
	}
	return newKey(template, ca)
}

// nodeURI returns the URI that identifies a node in its certificate.
func nodeURI(name string) *url.URL { return &url.URL{Scheme: "doozer", Opaque: "node:" + name} }

// keyPEM returns s's secret key as a PEM block.
func (s *signer) keyPEM() string {
	der, err := x509.MarshalPKCS8PrivateKey(s.key)
	if err != nil {
		panic(fmt.Sprintf("keys: a P-256 key can't be encoded: %v", err)) // can't happen
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

// ownPEM returns s's certificate and secret key, as the file of its owner has them.
func (s *signer) ownPEM() string { return certsPEM(s.cert.Raw) + s.keyPEM() }

// certsPEM returns certificates as PEM blocks.
func certsPEM(certs ...[]byte) (text string) {
	for _, c := range certs {
		text += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c}))
	}
	return text
}

// nodeLines returns the first lines of a node's file. peers is its line cluster or join.
func nodeLines(m Member, peers string, nodes []string) string {
	text := fmt.Sprintf("# Keep it secret, on the machine of node %[1]s: doozerd --node %[2]s --data-dir DIR\n"+
		"name    %[1]s\n%[3]s\nlisten  %[4]s\n", m.Name, NodeFile(m.Name), peers, m.Client)
	if m.Web != "" {
		text += "web     " + m.Web + "\n"
	}
	return text + nodesLine(nodes)
}

// replace replaces the content of a key file.
func replace(path, text string) error { return wholefile.Write(path, path+".new", []byte(text)) }

// blocks returns the content of all PEM blocks of the given type.
func blocks(data []byte, kind string) (list [][]byte) {
	for {
		b, rest := pem.Decode(data)
		if b == nil {
			return list
		}
		if b.Type == kind {
			list = append(list, b.Bytes)
		}
		data = rest
	}
}

// writeNew creates all files, or none if it fails. It never replaces a file.
func writeNew(files map[string]string) (err error) {
	var made []string
	defer func() {
		if err != nil {
			for _, path := range made {
				_ = os.Remove(path) // the first error matters more
			}
		}
	}()
	for path, data := range files {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("%s exists and may be the only key to another cluster: nothing was written", path)
		} else if err != nil {
			return err
		}
		made = append(made, path)
		_, err = f.WriteString(data)
		if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}
