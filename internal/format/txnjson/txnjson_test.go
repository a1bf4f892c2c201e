package txnjson

import (
	"strings"
	"testing"

	"github.com/doozer-store/doozer/store"
)

func TestTooManyPartsAreNotDecoded(t *testing.T) {
	if MaxParts != 2*store.MaxTxnParts {
		t.Errorf("MaxParts is %d, want twice the store's limit", MaxParts)
	}
	input := []byte(`{"do": [{}` + strings.Repeat(",{}", MaxParts) + "]}")
	var err error
	allocs := testing.AllocsPerRun(1, func() { _, err = Parse(input, nil) })
	if err == nil || !strings.Contains(err.Error(), "at most 65535") || allocs > 10 {
		t.Errorf("%v after %v allocations, want the limit at once", err, allocs)
	}
}
