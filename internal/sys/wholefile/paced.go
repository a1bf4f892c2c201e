package wholefile

import "os"

// PaceBytes is the most that a large file should write or free at once. The disk may also have
// the log of a node, whose syncs wait meanwhile: 400 MB at once can delay them for longer than an
// election timeout.
const PaceBytes = 8 << 20

// PacedWriter writes to a file, and syncs it after every PaceBytes.
type PacedWriter struct {
	File     *os.File
	unsynced int
}

// Write implements io.Writer.
func (p *PacedWriter) Write(b []byte) (int, error) {
	n, err := p.File.Write(b)
	p.unsynced += n
	if err != nil || p.unsynced < PaceBytes {
		return n, err
	}
	p.unsynced = 0
	return n, p.File.Sync()
}
