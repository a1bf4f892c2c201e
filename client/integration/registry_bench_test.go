package integration

import (
	"fmt"
	"testing"

	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
)

// BenchmarkJoin measures one program that registers many instances, and the work of the node for it.
func BenchmarkJoin(b *testing.B) {
	for _, n := range []int{30, 300, 3000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			c := doozertest.Start(b, doozertest.Options{}).Client()
			for b.Loop() {
				s, err := session.Open(b.Context(), c)
				if err != nil {
					b.Fatal(err)
				}
				for i := range n {
					if _, err := registry.Join(b.Context(), s, "web", registry.Instance{Addr: fmt.Sprint("h:", i+1)}); err != nil {
						b.Fatal(err)
					}
				}
				if err := s.Close(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
