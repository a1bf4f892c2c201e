package chores

import (
	"os"
	"strconv"
	"time"

	"github.com/doozer-store/doozer/server/restore"
)

// The routines of docs/backup.md and docs/restore.md.

func backUp(s *site) {
	s.doozer("backup store.backup")
	_, err := restore.Verify("store.backup", "")
	s.must(err)
}

// keepArchive waits for one backup in each round, and restarts the archiver now and then.
func keepArchive(s *site) func() {
	const line = "archive archive --every 5s --keep 20s"
	stop := s.service(line)
	round := 0
	return func() {
		rev := s.set("/app/archived", s.newName())
		time.Sleep(5 * time.Second)
		round++
		if round%50 != 0 {
			return
		}
		stop()
		a, err := restore.VerifyArchive("archive")
		s.must(err)
		if len(a.Ranges) != 1 || a.Ranges[0].To < rev || len(a.Warnings) > 0 {
			s.t.Fatalf("%s: at rev %d, the archive has the ranges %v and the warnings %q", s.doing, rev, a.Ranges, a.Warnings)
		}
		stop = s.service(line)
	}
}

func restoreBackup(s *site) {
	s.newTimeline(func(first *node, into string) error {
		s.doozer("backup store.backup")
		s.set(timelineFile, "lost")
		s.kill(s.nodes...)
		_, err := restore.FromBackup(s.t.Context(), restore.Options{From: "store.backup", Name: first.Name, DataDir: into})
		return err
	})
}

func recoverMajority(s *site) {
	s.newTimeline(func(first *node, into string) error {
		s.awaitReady() // so that the survivor has every write
		s.kill(s.nodes...)
		lost := []string{s.nodes[1].Name, s.nodes[2].Name}
		_, err := restore.RecoverAll(s.t.Context(), []string{first.flags.DataDir}, into, lost)
		return err
	})
}

const timelineFile = "/app/timeline"

// newTimeline calls create, which stops all nodes and creates a data directory for the first.
// It lets the others join, and checks what the application sees.
func (s *site) newTimeline(create func(first *node, into string) error) {
	value := s.newName()
	s.set(timelineFile, value)
	before := s.nextOrder()

	first := s.nodes[0]
	s.must(create(first, "restored"))
	s.remove("data/*")
	s.must(os.Rename("restored", first.flags.DataDir))
	s.start(first)
	s.awaitServing(first)
	for _, n := range s.nodes[1:] {
		n.flags.Join = first.Client
		s.start(n)
	}
	s.awaitVoters(3)

	s.equal(s.get(timelineFile), value)
	if after := s.nextOrder(); after <= before {
		s.t.Fatalf("%s: the sequence has issued %d after %d", s.doing, after, before)
	}
}

func (s *site) nextOrder() int64 {
	n, err := strconv.ParseInt(s.doozer("sequence order"), 10, 64)
	s.must(err)
	return n
}
