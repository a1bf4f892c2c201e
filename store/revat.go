package store

// RevAt returns the last rev up to a time that the history knows of. Every file that is known at
// this rev is then as it was at that time. The time is in nanoseconds since 1970.
//
// A caller can't find this rev with Events, which omits the transactions that have lost a part. The
// error is TooLate if nothing is known at that time.
func (s *Store) RevAt(time int64) (int64, *Error) {
	floor := s.afterThinning(s.floor())
	if rev := lastRevUpTo(s.history.since(floor.rev), time); rev > 0 {
		return rev, nil
	}
	if floor.rev == 0 || time < s.reachOf(floor).Time {
		return 0, s.tooLate(floor)
	}
	return floor.rev, nil
}

// lastRevUpTo returns the rev of the last change in list up to a time, or 0. It bisects the list,
// and passes each hole at most once.
func lastRevUpTo(list []change, time int64) (rev int64) {
	for len(list) > 0 {
		middle := len(list) / 2
		i := middle
		for i < len(list) && list[i].discarded() {
			i++
		}
		if i == len(list) || list[i].event.Time > time {
			list = list[:middle]
		} else {
			rev = list[i].rev
			list = list[i+1:]
		}
	}
	return rev
}
