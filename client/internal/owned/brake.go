package owned

import (
	"context"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/sleep"
)

// RemovalWindow is the period in which at most a third of the instances is removed
// because their sessions have expired.
const RemovalWindow = time.Minute

// Brake delays the removal of instances if many of them die at the same time. Each
// program has its own, and all of them watch the oldest instance. If that instance
// dies too, a program may not count its removal by another one, and allow one more.
type Brake struct {
	mu      sync.Mutex
	removed []time.Time // times of removals within RemovalWindow; guarded by mu
}

// Wait returns when another instance may be removed.
func (b *Brake) Wait(ctx context.Context, instances func() int) error {
	for {
		pause := b.reserve(time.Now(), instances())
		if pause == 0 {
			return ctx.Err()
		}
		if err := sleep.For(ctx, pause); err != nil {
			return err
		}
	}
}

// reserve returns 0 if an instance may be removed now, and otherwise the time to
// wait before the next attempt.
func (b *Brake) reserve(now time.Time, instances int) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.removed) > 0 && now.Sub(b.removed[0]) >= RemovalWindow {
		b.removed = b.removed[1:]
	}
	n := len(b.removed)
	if n > 0 && 3*(n+1) > instances+n {
		return RemovalWindow - now.Sub(b.removed[0])
	}
	b.removed = append(b.removed, now)
	return 0
}
