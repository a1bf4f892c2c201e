package main

import (
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

func TestSummarize(t *testing.T) {
	tests := []struct {
		name     string
		outcomes []callOutcome
		ok       int
		outage   time.Duration
	}{
		{"a pause is no outage", []callOutcome{{ok: true, end: 2}, {ok: true, start: 50, end: 53}}, 2, 3},
		{"a later call ends it", []callOutcome{{end: 100}, {ok: true, start: 5, end: 7}}, 1, 7},
		{"quick refusals", []callOutcome{{end: 1}, {start: 10, end: 11}, {start: 20, end: 21}}, 0, 20},
		{"only reads work", []callOutcome{{end: 9}, {read: true, ok: true, end: 1}, {start: 8, end: 9}}, 1, 8},
	}
	for _, tt := range tests {
		want := callSummary{calls: len(tt.outcomes), ok: tt.ok, outage: tt.outage}
		if got := summarize(tt.outcomes); got != want {
			t.Errorf("%s: summarize = %+v, want %+v", tt.name, got, want)
		}
	}
}

func TestNetworkFindsTheDialer(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	dialed, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer dialed.Close()
	accepted, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	n := &network{pids: []int{0, os.Getpid()}}
	// The kernel's table may skip a socket while others open and close.
	err = waitUntil(10*time.Second, "dialer returns 1", func() (bool, error) {
		return n.dialer(accepted) == 1, nil
	})
	if err != nil {
		t.Error(err)
	}
}

func TestReportOfFaults(t *testing.T) {
	f, err := parseFaultRun([]string{"-systems", "doozer"})
	if err != nil {
		t.Fatal(err)
	}
	for i := range faultConditions {
		f.summaries["doozer"][i].add(callSummary{calls: 500, ok: 499, outage: 2 * time.Second, elections: 1})
		f.summaries["doozer"][i].add(callSummary{calls: 500, ok: 500, outage: time.Second, elections: 2})
	}
	const want = "| doozer | 99 % of 1000 | 2.0 | 3 |"
	if report := unpadded(f.report()); !strings.Contains(report, want) {
		t.Errorf("%q is missing:\n%s", want, report)
	}
}

func TestBadFlagsOfFaults(t *testing.T) {
	for _, args := range []string{"-systems unknown", "-systems etcd-tls", "-for 0", "disk"} {
		if _, err := parseFaultRun(strings.Fields(args)); err == nil {
			t.Errorf("parseFaultRun(%s) succeeded, want an error", args)
		}
	}
}
