package ring

// These are for the tests with a node. They are in package ring_test, because a node imports ring.

const MaxRefText = maxRefText

var (
	ErrRefText, ErrRefJSON = errRefText, errRefJSON
	KeysForTest            = testKeys
)

// SharesTable reports whether r was made without a new table.
func (r *Ring) SharesTable(other *Ring) bool { return &r.first[0] == &other.first[0] }

// SavedEpoch returns the epoch in the local copy.
func (l *Live) SavedEpoch() (int64, error) {
	var saved savedRing
	err := l.cache.Read(&saved)
	return saved.Epoch, err
}
