package keys

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// checkInterval is the minimum time between two checks for changed files.
const checkInterval = time.Second

// Keys provides the current content of a key file, or of a directory issued by the
// user's own PKI. For a nil *Keys, Serve, Dial and DialPeer return credentials without
// TLS.
type Keys struct {
	path    string
	log     *slog.Logger
	current atomic.Pointer[File]

	mu        sync.Mutex
	lastCheck time.Time // time of the last check; guarded by mu
	version   string    // signature of the files when they were last read; guarded by mu

	// A node sets Policy before it uses the Keys.
	Policy
}

// Policy is the part of a node's configuration that determines who may connect.
type Policy struct {
	// Open also admits callers without a certificate.
	Open bool
	// Hosts are the hosts of the cluster's nodes. Admins are the names of clients
	// that have all rights. Both apply only to callers with a certificate from the
	// user's own PKI.
	Hosts, Admins []string
}

// Open reads a key file, or a directory with tls.crt, tls.key and ca.crt. It logs a
// warning if other users can read the secret key. Later changes of the files are
// logged too.
func Open(path string, log *slog.Logger) (*Keys, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	k := &Keys{path: path, log: log, lastCheck: time.Now()}
	k.version = k.signature()
	f, err := read(path)
	if err != nil {
		return nil, err
	}
	k.current.Store(f)
	secret := path
	if f.pki {
		secret = filepath.Join(path, keyFile)
	}
	// Kubernetes mounts secrets with the mode 0440, for the group of the pod.
	if info, err := os.Stat(secret); err == nil && info.Mode()&0o077 != 0 && info.Mode().Perm() != 0o440 {
		log.Warn("other users of this machine can read a secret key: run chmod 600", "file", secret, "mode", info.Mode().String())
	}
	return k, nil
}

// Path returns the absolute path of the file or directory.
func (k *Keys) Path() string { return k.path }

// File returns the current content of the files. Each handshake calls it, so new
// connections use changed files.
func (k *Keys) File() *File {
	if k.mu.TryLock() {
		defer k.mu.Unlock()
		if time.Since(k.lastCheck) > checkInterval {
			k.refresh()
		}
	}
	return k.current.Load()
}

// Reload checks for changed files at once.
func (k *Keys) Reload() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.refresh() {
		k.log.Info("the keys have not changed", "path", k.path)
	}
}

// refresh reads the files if they have changed, and reports whether they have. If
// the new files are invalid, it logs that once and keeps the old content. The
// caller holds mu.
func (k *Keys) refresh() bool {
	k.lastCheck = time.Now()
	now := k.signature()
	if now == k.version {
		return false
	}
	k.version = now
	f, err := read(k.path)
	if was := k.current.Load(); err == nil && f.Name != was.Name {
		err = fmt.Errorf("%s is now the file of node %q, and was that of node %q", k.path, f.Name, was.Name)
	}
	if err != nil {
		k.log.Error("can't use the changed keys; the old ones stay in use", "err", err)
		return true
	}
	k.current.Store(f)
	k.log.Info("keys were read again; new connections use them", "path", k.path)
	return true
}

// signature returns a string that changes when the files change.
func (k *Keys) signature() (s string) {
	for _, path := range [...]string{k.path, filepath.Join(k.path, certFile), filepath.Join(k.path, keyFile), filepath.Join(k.path, rootFile)} {
		if info, err := os.Stat(path); err == nil {
			s += fmt.Sprint(info.ModTime().UnixNano(), info.Size(), info.Mode(), ";")
		}
	}
	return s
}

// Fits returns an error unless the key belongs to the node called name at host.
func (k *Keys) Fits(name, host string) error {
	f := k.File()
	return explainMove(f.isNode(f.presented(), name, host))
}
