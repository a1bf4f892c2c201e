package store

import "slices"

// Drain takes s apart, and returns a function that is like Records but can be called only
// once. Drain frees the tree, and the function frees each version once put has its record.
// So put can build another store without memory for both. s can't be used afterwards.
func (s *Store) Drain() func(put func(key, value []byte) error) error {
	var leading [][2][]byte
	_ = s.leadingRecords(func(key, value []byte) error { // fails only if this does
		leading = append(leading, [2][]byte{key, value})
		return nil
	})
	recorded := slices.AppendSeq(make([]*Event, 0, s.versions), s.recordedVersions)
	var grouped []*Event
	for _, c := range s.history.since(0) {
		if !c.discarded() && !c.event.standalone {
			grouped = append(grouped, c.event)
		}
	}
	*s = Store{}

	return func(put func(key, value []byte) error) error {
		for _, r := range leading {
			if err := put(r[0], r[1]); err != nil {
				return err
			}
		}
		if err := drainVersions(recorded, put); err != nil {
			return err
		}
		return drainGroups(grouped, put)
	}
}

// drainVersions calls put with the record of each version, and clears the list as it goes.
func drainVersions(list []*Event, put func(key, value []byte) error) error {
	var key, value []byte
	for i, e := range list {
		list[i] = nil
		key, value = e.appendRecord(key)
		if err := put(key, value); err != nil {
			return err
		}
	}
	return nil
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
		if err := put(appendGroupKey(nil, groupKey, number), value); err != nil {
			return err
		}
	}
	return nil
}
