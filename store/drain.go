package store

import "slices"

// Drain is like Records, but frees each version once put has its record. So put can
// build another store without memory for both. s can't be used afterwards.
func (s *Store) Drain(put func(key, value []byte) error) error {
	if err := s.leadingRecords(put); err != nil {
		return err
	}
	recorded := slices.AppendSeq(make([]*Event, 0, s.versions), s.recordedVersions)
	var grouped []*Event
	for _, c := range s.history.since(0) {
		if !c.discarded() && !c.event.standalone {
			grouped = append(grouped, c.event)
		}
	}
	*s = Store{}

	var key, value []byte
	for i, e := range recorded {
		recorded[i] = nil
		key, value = e.appendRecord(key)
		if err := put(key, value); err != nil {
			return err
		}
	}
	return drainGroups(grouped, put)
}

// drainGroups calls put with the records of grouped versions, and clears the list as it goes.
func drainGroups(list []*Event, put func(key, value []byte) error) error {
	var value []byte
	for len(list) > 0 {
		number := groupOf(list[0].Rev)
		value = value[:0]
		for len(list) > 0 && groupOf(list[0].Rev) == number {
			value = list[0].appendGrouped(value)
			list[0] = nil
			list = list[1:]
		}
		if err := put(appendGroupKey(nil, number), value); err != nil {
			return err
		}
	}
	return nil
}
