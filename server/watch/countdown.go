package watch

// allFiles is more files than a store can hold. It is counted for changes that were missed.
const allFiles = 1 << 30

// A subscription's countdown delays its wake-ups until a number of its files have been deleted
// or overwritten. It may expire early, but never late. In a new subscription it has expired.

// restartCountdown begins to count. Call it before the files are read, and extendCountdown
// afterwards, so that the changes in between count too.
func (s *subscription) restartCountdown() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.countdown = 0
}

// extendCountdown lets the countdown expire n files after its restart.
func (s *subscription) extendCountdown(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.countdown += n
}

func (s *subscription) countdownExpired() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.countdown <= 0
}

// countDown counts n files, and reports whether the countdown has expired. The caller holds s.mu.
func (s *subscription) countDown(n int) bool {
	s.countdown = max(s.countdown-n, -allFiles)
	return s.countdown <= 0
}

// replaced returns an upper bound for the number of files that the current publish has deleted
// or overwritten.
func (f *feed) replaced() (n int) {
	if f.overflow {
		return allFiles
	}
	for _, e := range f.matches {
		if e.Created() != e.Rev {
			n++
		}
	}
	return n
}
