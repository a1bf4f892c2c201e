package main

import (
	"errors"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// etcdScheme begins the target of a pool of etcd's clients. A list of addresses
// follows, and each program uses one of them.
const etcdScheme = "etcd:"

// watchEtcd is like watch for a client of etcd.
func (ps *programSet) watchEtcd(p *program) (err error) {
	addrs := strings.Split(strings.TrimPrefix(ps.target, etcdScheme), ",")
	if p.etcd, err = new(etcd).clientOf(addrs[p.index%len(addrs)]); err != nil {
		return err
	}
	r, err := p.etcd.Get(ps.ctx, watchedFile)
	if err != nil {
		return err
	}
	changes := p.etcd.Watch(ps.ctx, watchedFile, clientv3.WithRev(r.Header.Revision+1))
	go func() {
		for r := range changes {
			for range r.Events {
				ps.received()
			}
		}
		ps.fail(errors.New("a watch has ended"))
	}()
	return nil
}

// openLease is like openSession for a client of etcd.
func (ps *programSet) openLease(p *program) error {
	s, err := concurrency.NewSession(p.etcd, concurrency.WithTTL(int(lockTTL.Seconds())))
	if err != nil {
		return err
	}
	p.lost = s.Done()
	return nil
}
