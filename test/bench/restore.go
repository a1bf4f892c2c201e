package main

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/client"
)

// backupAndRestore times a backup of many files during writes. Then it times the restore of that
// backup, both alone and up to the first read from a server.
func backupAndRestore(s system, o *options) (figures, error) {
	b, ok := s.(backupSystem)
	if !ok {
		return nil, errUnsupported
	}
	p := o.manyFiles()
	if err := p.fillOnce(s); err != nil {
		return nil, err
	}
	file := filepath.Join(o.dir, "backup")
	f, err := backupDuringWrites(s, o, p, file)
	if err != nil {
		return nil, err
	}
	syscall.Sync() // the restore must not wait for the servers' pending writes
	restored := filepath.Join(o.dir, "restored")
	start := time.Now()
	if err := b.restore(o.bin, file, restored); err != nil {
		return nil, err
	}
	f["restore s"] = time.Since(start).Seconds()
	server, err := b.serveRestored(o.bin, restored, p.paths[len(p.paths)-1])
	f["first read s"] = time.Since(start).Seconds()
	if server.Process != nil {
		server.Kill()
	}
	return f, err
}

// serveAlone starts the server that argv describes for three free addresses, and waits until it
// accepts connections at the first, and read succeeds there.
func serveAlone(data string, argv func(addrs []string) []string, read func(ctx context.Context, addr string) error) (*process, error) {
	p := &process{dir: data, log: data + ".log"}
	addrs, err := freeAddrs(3)
	if err != nil {
		return p, err
	}
	p.argv = argv(addrs)
	if err := p.start(); err != nil {
		return p, err
	}
	return p, waitUntil(2*time.Minute, "the restored server answers", func() (bool, error) {
		conn, err := net.Dial("tcp", addrs[0]) // a client would back off
		if err != nil {
			return false, err
		}
		conn.Close()
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		err = read(ctx, addrs[0])
		return err == nil, err
	})
}

func (d *doozer) serveRestored(dir, data, path string) (*process, error) {
	return serveAlone(data, func(a []string) []string {
		return []string{filepath.Join(dir, "doozerd"), "--data-dir", data, "--listen", a[0], "--peer-listen", a[1], "--web", a[2]}
	}, func(ctx context.Context, addr string) error {
		c, err := client.Open(ctx, addr)
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Get(ctx, path)
		return err
	})
}

func (e *etcd) serveRestored(dir, data, path string) (*process, error) {
	return serveAlone(data, func(a []string) []string {
		return []string{filepath.Join(dir, "etcd"), "--name", "a", "--data-dir", data, "--log-level", "warn",
			"--listen-client-urls", "http://" + a[0], "--advertise-client-urls", "http://" + a[0], "--listen-peer-urls", "http://" + a[1]}
	}, func(ctx context.Context, addr string) error {
		c, err := e.clientOf(addr)
		if err != nil {
			return err
		}
		defer c.Close()
		r, err := c.Get(ctx, path)
		if err == nil && len(r.Kvs) == 0 {
			err = errors.New("the key is missing")
		}
		return err
	})
}
