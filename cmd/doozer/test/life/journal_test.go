package life

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// journal is the log of all nodes and programs. It is safe for concurrent use.
type journal struct {
	logger *slog.Logger
	file   *os.File

	mu       sync.Mutex
	warnings []string // since takeWarnings
}

func newJournal(t *testing.T, dir string) *journal {
	file, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	j := &journal{file: file}
	j.logger = slog.New(slog.NewTextHandler(j, nil))
	return j
}

// Write adds one line in the format of slog's text handler.
func (j *journal) Write(line []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if bytes.Contains(line, []byte(" level=WARN ")) || bytes.Contains(line, []byte(" level=ERROR ")) {
		j.warnings = append(j.warnings, string(line))
	}
	return j.file.Write(line)
}

// takeWarnings returns the warnings and errors since its last call.
func (j *journal) takeWarnings() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	taken := j.warnings
	j.warnings = nil
	return taken
}

// outDir returns the directory for the results of a run.
func outDir(t *testing.T) string {
	if *outFlag == "" {
		return t.TempDir()
	}
	if err := os.MkdirAll(*outFlag, 0o777); err != nil {
		t.Fatal(err)
	}
	return *outFlag
}
