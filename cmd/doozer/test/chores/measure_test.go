package chores

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/server/datadir"
)

// textSlack allows for longer numbers and signatures. It is less than one certificate.
const textSlack = 200

// spent lets the application write, and returns the costs so far.
func (s *site) spent() figures {
	rev := s.set(appFile, "yes")
	if s.realTime {
		// Polls and heartbeats depend on the speed of the machine.
		return figures{{"changes", 2}: s.redisChanges.Load()}
	}
	return figures{
		{"revs", 5}:        rev,
		{"requests", 10}:   s.clients.requests.Load(),
		{"bytes", 8 << 10}: s.clients.bytes.Load(), // a command may need a second connection
		{"ms", 2000}:       time.Now().UnixMilli(), // a round may have an election
	}
}

// fullTable matches the warning that the small maxClients causes.
var fullTable = regexp.MustCompile(`the table of writing clients .* before they write`)

// measure returns the sizes of whatever could pile up. Of the nodes, the largest counts.
func (s *site) measure() figures {
	if !s.realTime {
		s.awaitSweep()
	}
	f := figures{}
	s.measureStore(f)
	for _, n := range s.nodes {
		s.measureDataDir(f, n.flags.DataDir)
		f.raise(gauge{"bytes of a handshake", textSlack}, s.handshake(n))
		f.raise(gauge{"metric series", 3}, countSeries(s.request(n, "", "GET /metrics", "")))
	}
	for _, verb := range []string{"status", "cluster", "access ls", "locks"} {
		out := fullTable.ReplaceAllString(s.doozer("%s", verb), "")
		f[gauge{"words in the output of " + verb, 10}] = countWords(out)
	}
	eachFile(keyDir, func(_ string, size int64) { f[gauge{"bytes of key files", textSlack}] += size })
	eachFile(".", func(path string, _ int64) {
		if !strings.HasPrefix(path, "data/") {
			f[gauge{"files of the operator, the archiver and agents", 4}]++
		}
	})
	measureProcess(f)
	return f
}

// awaitSweep waits until the files of finished and dead programs are gone. The manual
// promises that "within minutes".
func (s *site) awaitSweep() {
	var left []string
	for range 60 {
		time.Sleep(10 * time.Second)
		left = nil
		for _, dir := range []string{"/session", "/lock", "/service", "/barrier", "/flag-seen"} {
			for f, err := range s.app.Walk(s.t.Context(), dir+"/**") {
				s.must(err)
				left = append(left, f.Path)
			}
		}
		if len(left) <= 1 {
			return
		}
	}
	s.t.Fatalf("%s: after ten minutes, %d files of programs are left, such as %s", s.doing, len(left), left[len(left)-1])
}

func (s *site) measureStore(f figures) {
	admin := s.connect(adminKey)
	defer admin.Close()
	var failovers, fileBytes int
	for file, err := range admin.Walk(s.t.Context(), "/**") {
		s.must(err)
		fileBytes += len(file.Path) + len(file.Value)
		if strings.HasPrefix(file.Path, redisHistory) && failovers < keptFailovers {
			failovers++
			continue
		}
		top := "/" + strings.Split(file.Path, "/")[1]
		f[gauge{"files in " + top, 3}]++
		f[gauge{"bytes in " + top, 2 * textSlack}] += int64(len(file.Value))
	}

	// A backup also has the state that neither the files nor the history show.
	var backup bytes.Buffer
	s.must(admin.Backup(s.t.Context(), &backup))
	metrics := s.request(s.nodes[0], "", "GET /metrics", "")
	history, err := strconv.ParseFloat(historyBytes.FindStringSubmatch(metrics)[1], 64)
	s.must(err)
	f.raise(gauge{"other bytes of a backup", 16 << 10}, int64(backup.Len()-fileBytes-int(history)))
}

var historyBytes = regexp.MustCompile(`(?m)^doozer_history_bytes (.*)`)

// A node remembers its last starts, and each node that it has met. A former member leaves
// under 200 bytes in peers.json and past.json, which need no cleanup. These bytes don't count.
const (
	keptRuns     = 256
	runBytes     = 22
	peerRunBytes = 115
	peerBytes    = 45
)

func (s *site) measureDataDir(f figures, dir string) {
	past, err := datadir.ReadRunRecords(dir)
	s.must(err)
	met := int64(len(past.Peers))
	var files, log int64
	eachFile(dir, func(path string, size int64) {
		name := filepath.Base(path)
		if filepath.Base(filepath.Dir(path)) == "log" {
			log += size
			return
		}
		files++
		slack := int64(textSlack)
		switch name {
		case "state.db":
			// It is extended in sparse steps of 16 MiB.
			var stat syscall.Stat_t
			s.must(syscall.Stat(path, &stat))
			size = stat.Blocks * 512
			slack = 2 << 20
		case "past.json":
			size -= int64(min(len(past.Runs), keptRuns)) * runBytes
			size -= met * peerRunBytes
		case "peers.json":
			size -= met * peerBytes
		}
		f.raise(gauge{"bytes of " + name, slack}, size)
	})
	f.raise(gauge{"files in a data directory", 1}, files)
	f.raise(gauge{"bytes of the log", 4 * segmentBytes}, log)
}

// handshake returns the bytes of a TLS handshake with the application's key file.
func (s *site) handshake(n *node) int64 {
	k, err := keys.Open(appKey, s.log)
	s.must(err)
	m := &meter{network: s.network}
	conn, err := m.dial(s.t.Context(), n.Client)
	s.must(err)
	defer conn.Close()
	_, _, err = k.Dial().ClientHandshake(s.t.Context(), n.Client, conn)
	s.must(err)
	return m.bytes.Load()
}

// countWords counts the different words of a text, without numbers. A warning may be printed
// once for all nodes, or once for each.
func countWords(text string) int64 {
	words := map[string]bool{}
	for word := range strings.FieldsSeq(text) {
		if word[0] < '0' || word[0] > '9' {
			words[word] = true
		}
	}
	return int64(len(words))
}

// fixedLabel matches the labels whose values come from a fixed list. Their series appear at
// the first use.
var fixedLabel = regexp.MustCompile(`\b(verb|code|method|le)="[^"]*"`)

func countSeries(metrics string) int64 {
	series := map[string]bool{}
	for line := range strings.Lines(fixedLabel.ReplaceAllString(metrics, "")) {
		if !strings.HasPrefix(line, "#") {
			series[line[:strings.LastIndex(line, " ")]] = true
		}
	}
	return int64(len(series))
}

// measureProcess measures all nodes and programs together.
func measureProcess(f figures) {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	f[gauge{"bytes of memory", 4 << 20}] = int64(stats.HeapAlloc)
	f[gauge{"goroutines", 40}] = int64(runtime.NumGoroutine())
	open, _ := os.ReadDir("/dev/fd")
	f[gauge{"open files", 20}] = int64(len(open))
}

// checkCounters checks that the numbers which a restore raises are far from 2^53, where
// JSON gets inexact. All others have 64 bits, and count single events.
func (s *site) checkCounters() {
	for name, value := range map[string]int64{
		"rev":       s.set(appFile, "yes"),
		"sequence":  s.nextOrder(),
		"client id": int64(s.app.Epoch()) << 32,
	} {
		if value > 1<<52 {
			s.t.Errorf("%s: the %s %d has used over half of its range", s.doing, name, value)
		}
	}
}

// eachFile calls f for the files below dir, except those that vanish meanwhile.
func eachFile(dir string, f func(path string, size int64)) {
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			f(path, info.Size())
		}
		return nil
	})
}
