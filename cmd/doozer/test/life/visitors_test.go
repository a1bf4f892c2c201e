package life

import (
	"context"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session"
)

const serviceName = "web"

// visitor is a program that runs for a short time.
type visitor struct {
	number int
	stay   time.Duration
	// dies is set if it ends without a word to the store, as on a machine that loses power.
	dies bool
}

// runVisitors starts six visitors an hour.
func (w *world) runVisitors() {
	r := w.newRand("visitors")
	number := 0
	w.every(w.hour()/6, func() {
		number++
		v := visitor{number: number, stay: time.Duration(r.Int64N(int64(w.hour() / 12))), dies: r.IntN(5) == 0}
		w.programs.Go(func() { w.ok(fmt.Sprint("visitor ", v.number), w.visit(v)) })
	})
}

// visit takes a lock with a unique name, and offers a service.
func (w *world) visit(v visitor) error {
	db, err := w.connect(w.key("app"))
	if err != nil {
		return err
	}
	defer db.Close()
	// This process outlives the visitor, so its pid must not stand for it.
	s, err := session.Open(w.ctx, db, session.Anonymous())
	if err != nil {
		return err
	}
	defer s.Close()

	held, err := lock.Acquire(w.ctx, s, fmt.Sprint("order/", v.number))
	if err != nil {
		return err
	}
	if _, err := registry.Join(w.ctx, s, serviceName, registry.Instance{Addr: fmt.Sprintf("web%d:80", v.number)}); err != nil {
		return err
	}
	w.sleep(v.stay)
	if !held.Valid() {
		return fmt.Errorf("the lock is lost: %w", context.Cause(held.Context()))
	}
	w.record.update(func(r *record) { r.Visitors++ })
	if v.dies {
		return db.Close()
	}
	return s.Close()
}
