package wholefile

import (
	"errors"
	"io"
	"slices"
	"syscall"
)

// sectorSize is the smallest unit that a disk can fail to read.
const sectorSize = 512

// Salvager reads a file on a failing disk. It returns each sector that the disk can't read
// as 0xff bytes. Unlike zeros, these can't be taken for the end of a log.
type Salvager struct {
	File io.ReaderAt
	// BadSectors counts the sectors that ReadAt has replaced.
	BadSectors int
}

// ReadAt implements io.ReaderAt. off should be the start of a sector.
func (s *Salvager) ReadAt(p []byte, off int64) (int, error) {
	n, err := s.File.ReadAt(p, off)
	if !errors.Is(err, syscall.EIO) {
		return n, err
	}
	n = 0
	for sector := range slices.Chunk(p, sectorSize) {
		got, err := s.File.ReadAt(sector, off+int64(n))
		if errors.Is(err, syscall.EIO) {
			s.BadSectors++
			for i := range sector {
				sector[i] = 0xff
			}
		} else if err != nil {
			return n + got, err
		}
		n += len(sector)
	}
	return n, nil
}
