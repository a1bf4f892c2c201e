package archive

import "time"

const (
	// syncEvery bounds the time that changes gather before they are written and
	// synced.
	syncEvery = time.Second
	// maxBlock is the size of pending changes in bytes above which they are written
	// at once.
	maxBlock = 4 << 20
	// maxFile is the file size above which changes go to a new file, so that old
	// files can be deleted. They also do after Archiver.Every, but at least minFileAge
	// and at most maxFileAge.
	maxFile    = 64 << 20
	minFileAge = 10 * time.Second
	// maxFileAge limits the cost of a copy in object storage, which can't append. A copy
	// that runs every minute uploads each change about 16 times. A lower age would need
	// more requests to list the files: a month has 1,440, and S3 lists 1,000 at a time.
	maxFileAge = 30 * time.Minute
	// maxPayload is the maximum size of a block that readers accept. A block can
	// exceed maxBlock by the size of one rev, which is a few MB.
	maxPayload = 256 << 20
	// retryAfter is the pause after an error, such as a full disk. It doubles with
	// each consecutive error, up to maxRetryAfter, because every attempt may start
	// a backup.
	retryAfter    = 5 * time.Second
	maxRetryAfter = 2 * time.Minute
	// markEvery is the interval between marks. If the store is destroyed, a time
	// after the last mark and the last change can't be restored.
	markEvery = 2 * time.Second
	// maxSilence exceeds the longest interval of a watch's progress marks. After a longer
	// silence, the archiver checks that the nodes have not returned with older data.
	maxSilence = 6 * time.Second
	// readClockEvery is the interval at which the store's clock is read. In
	// between, this machine's clock counts the time.
	readClockEvery = time.Hour
	// partAge is the age at which the remains of an interrupted backup are deleted.
	partAge = 24 * time.Hour
)
