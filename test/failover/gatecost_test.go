package failover

import (
	"flag"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

var (
	rounds    = flag.Int("rounds", 0, "rounds of TestGateCost for each server; 0 skips it")
	length    = flag.Duration("for", 5*time.Second, "length of a round of TestGateCost")
	valueSize = flag.Int("bytes", 3, "size of a value in TestGateCost")
)

// TestGateCost measures what the gate costs a master with two replicas.
// 'make failover-gate' runs it. It runs redis-benchmark SET in turn against a server
// with an agent and one without, so that other load on the machine affects both.
func TestGateCost(t *testing.T) {
	if *rounds == 0 {
		t.Skip("only with -rounds")
	}
	need.Program(t, "redis-benchmark")
	n := newNetwork(t)
	n.direct = true
	gated := startDoozer(t, n, fault{}, false)
	master := gated.host(gated.master()).redis
	both := []*server{master, replicated(t, n)[0].redis}
	rate := 0.0
	for _, s := range both {
		rate = benchmark(t, s.Addr, 50_000) // warm up, not counted
	}
	all := make([][]float64, 2)
	costs := make([][]time.Duration, 2)
	for i := range *rounds {
		for k, s := range both {
			sets := int(rate * length.Seconds())
			before := processorTime(s)
			rate = benchmark(t, s.Addr, sets)
			costs[k] = append(costs[k], (processorTime(s)-before)/time.Duration(sets))
			all[k] = append(all[k], rate)
		}
		if now := gated.master(); now == "" || gated.host(now).redis != master {
			t.Fatalf("round %d: the master was lost, to %q", i+1, now)
		}
		fmt.Printf("round %d: %.0f SETs/s with the gate, %.0f without\n", i+1, all[0][i], all[1][i])
	}
	a, b := median(all[0]), median(all[1])
	fmt.Printf("median of %d rounds: %.0f SETs/s with the gate, %.0f without: %.1f %% less\n", *rounds, a, b, 100*(1-a/b))
	fmt.Printf("processor time of the master per SET: %v with the gate, %v without\n", median(costs[0]), median(costs[1]))
}

// processorTime returns the processor time that a server has used.
func processorTime(s *server) time.Duration {
	cpu := s.Section("cpu")
	user, _ := time.ParseDuration(cpu["used_cpu_user"] + "s")
	system, _ := time.ParseDuration(cpu["used_cpu_sys"] + "s")
	return user + system
}

// benchmark runs redis-benchmark with n requests, and returns the rate per second.
func benchmark(t *testing.T, addr string, n int) float64 {
	t.Helper()
	host, port, _ := net.SplitHostPort(addr)
	// Both servers get the same number of keys.
	keys := min(100_000, 16<<20 / *valueSize)
	out, err := exec.CommandContext(t.Context(), "redis-benchmark", "-h", host, "-p", port, "-t", "set", "-c", "50",
		"-n", strconv.Itoa(n), "-r", strconv.Itoa(keys), "-d", strconv.Itoa(*valueSize), "--csv").Output()
	if err != nil {
		t.Fatalf("redis-benchmark: %v", err)
	}
	for line := range strings.Lines(string(out)) {
		if f := strings.Split(line, ","); strings.Trim(f[0], `"`) == "SET" && len(f) > 1 {
			rate, err := strconv.ParseFloat(strings.Trim(f[1], "\"\n"), 64)
			if err != nil {
				t.Fatal(err)
			}
			return rate
		}
	}
	t.Fatalf("redis-benchmark printed %q", out)
	return 0
}

func median[T float64 | time.Duration](all []T) T {
	all = slices.Sorted(slices.Values(all))
	n := len(all)
	return (all[(n-1)/2] + all[n/2]) / 2
}
