package watch

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
)

func TestRunCutsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := openHub(t, quota.Limits{})
		h.ReadIndex = func(ctx context.Context) *doozerpb.Error {
			<-ctx.Done()
			return wire.Errorf(doozerpb.Code_NO_QUORUM, "no response")
		}
		ended := make(chan *doozerpb.Error, 1)
		h.subscribe(func() {}, true).onCutOff(func(e *doozerpb.Error) { ended <- e })
		began := time.Now()
		go h.Run(0)
		if e := <-ended; e.Code != doozerpb.Code_NO_QUORUM || time.Since(began) != 5*time.Second {
			t.Errorf("after %v: %v", time.Since(began), e)
		}
	})
}
