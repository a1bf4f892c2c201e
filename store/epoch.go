package store

// Several timelines of one cluster can exist: the original and any number of
// restores. No two of them may issue the same rev or client id, so a restore raises
// revs, client ids and the epoch to values that depend on the current time. These
// values rise faster than any cluster can use them up. Until 2170 they stay below
// 2^53, up to which JSON numbers are exact.

const (
	// epochZero is the start of 2026 in nanoseconds since 1970.
	epochZero = 1_767_225_600e9
	// Epochs count minutes until slowEpoch, which is in July 2027, and hours from
	// then on. Released versions expect the client ids of epoch e to start at
	// e*epochClients, so epochs must rise slowly to keep the ids below 2^53.
	slowEpoch = 800_000
	// revsPerMinute allows 1.6 million writes a second.
	revsPerMinute = 100_000_000
	// A restore raises revs by a multiple of restoreStep. Their last five digits
	// stay the same.
	restoreStep = 100_000
	// If the clock is obviously wrong, a restore raises revs by at least restoreRise, to cover the
	// writes after the backup. If the clock is right, this minimum must not apply: the revs would
	// run ahead of the clock, and the next restore of an older backup would lower them.
	restoreRise = 1_000_000_000
	// minAge is the lowest age that a restore assumes for a backup. Ages are converted to revs at
	// the rate revsPerMinute, so it stands for less than a second.
	minAge = 1_000_000
	// clockJitter is 30 days in milliseconds. If the clock is obviously wrong, a
	// restore uses a random time up to clockJitter after the log time.
	clockJitter = 30 * 24 * 3600 * 1000
)

// restorePoint holds the lowest numbers for a timeline that begins at a certain
// time.
type restorePoint struct {
	client uint64 // its epoch is client/epochClients
	rev    int64
}

// pointAt returns the restorePoint of a time in nanoseconds since 1970.
func pointAt(now int64) restorePoint {
	const minute, hour = 60_000, 3_600_000
	ms := max(0, now-epochZero) / 1e6
	epoch := ms / minute
	rest := ms % minute
	unit := int64(minute)
	if epoch >= slowEpoch {
		slow := ms - slowEpoch*minute
		epoch, rest, unit = slowEpoch+slow/hour, slow%hour, hour
	}
	return restorePoint{
		client: uint64(epoch)*epochClients + uint64(rest)*epochClients/uint64(unit),
		rev:    ms/minute*revsPerMinute + ms%minute*revsPerMinute/minute,
	}
}

// raise moves m to a new timeline: it increases the revs, the client ids and the epoch, but not the
// level. It returns the number that was added to all revs. The whole restored history is then newer
// than every rev of the old timeline, so conditions and cached files from the old timeline can't
// match.
//
// Usually the numbers rise to the restorePoint of the current time. But those of the backup may
// already be close to that point or beyond it, if its cluster was restored a moment ago or with a
// wrong clock. In that case they rise by a minimum, plus an amount that grows with the age of the
// backup. So a later restore still gets higher numbers.
func (r *Restore) raise(m *meta) (shift int64) {
	now := r.Now
	first := m.oldest
	if m.level >= 3 {
		first = m.lowest
	}
	rise := 2*(m.rev-first) + 1
	if earliest := max(m.time, epochZero); now < earliest { // a machine whose clock is not set, for example
		now = earliest + int64(r.Salt%clockJitter)*1e6
		rise = max(rise, restoreRise)
	}
	p, saved := pointAt(now), pointAt(m.time)
	if m.time < epochZero { // the age of the backup is unknown
		saved = p
		rise = max(rise, restoreRise)
	}
	shift = max(p.rev-m.rev, rise+max(p.rev-saved.rev, minAge))
	shift = (shift + restoreStep - 1) / restoreStep * restoreStep
	m.rev, m.oldest = m.rev+shift, m.oldest+shift
	if m.level >= 3 {
		m.newest.rev += shift
		m.aged += shift
	}
	if m.complete > 0 {
		m.complete += shift
	}
	m.lastClient = max(p.client, m.lastClient+epochClients+p.client-saved.client)
	m.config.Epoch = m.lastClient / epochClients
	return shift
}

// EpochPart returns how far into its epoch a store that was just restored begins, in
// units of 2^-32 epochs. Of two restores with the same epoch, the later one has the
// higher part.
func (s *Store) EpochPart() uint32 { return uint32(s.clients.lastID % epochClients) }
