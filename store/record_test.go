package store

import (
	"errors"
	"testing"
)

// These tests have records that are invalid, although their hashes are right.

func TestInvalidMeta(t *testing.T) {
	key := metaRecordKey()
	m := New().meta()
	valid, _ := unseal(key, m.record())
	withFormat := func(format byte, rest ...byte) []byte {
		return append(append([]byte{format}, valid[1:]...), rest...)
	}
	for name, value := range map[string][]byte{
		"a byte too many":      withFormat(recordFormat, 0),
		"rules at rev 0":       withFormat(rulesFormat, 0),
		"rules in the future":  withFormat(rulesFormat, 1),
		"sizes that are all 0": append(new(Config).appendSizes(withFormat(sizeFormat, 0)), 0),
	} {
		if _, ok := Summarize(key, seal(key, value)); ok {
			t.Errorf("a record with %s is accepted", name)
		}
	}
	if _, ok := Summarize(key, m.record()); !ok {
		t.Error("the valid record is rejected")
	}
	if _, ok := Summarize([]byte{horizonKey}, m.record()); ok {
		t.Error("another key has a summary")
	}
}

func TestInvalidVersions(t *testing.T) {
	key := appendVersionKey(nil, "/a", 5)
	const rest = "\x01\x00\x00\x00" // the time, and no author, message or value
	if _, problem := decodeVersion(key, append([]byte{eventCounted, 0, 1, 0}, rest...)); problem != "" {
		t.Errorf("the valid record: %s", problem)
	}
	for name, position := range map[string][]byte{
		"version 0":                {eventCounted, 0, 0, 0},
		"a creation at rev 0":      {eventCounted, 0, 2, 5},
		"a small ordinal, as wide": {eventWide, 1, 0},
	} {
		if _, problem := decodeVersion(key, append(position, rest...)); problem == "" {
			t.Errorf("a record with %s is accepted", name)
		}
	}

	r := newRig(t)
	_, events := r.write("/a=1")
	twice := events[0].appendGrouped(events[0].appendGrouped(nil))
	if decodeGroup(appendGroupKey(nil, groupKey, 0), twice, func(Version) string { return "" }) == "" {
		t.Error("a group with the same version twice is accepted")
	}
}

func TestInvalidSection(t *testing.T) {
	for _, name := range []string{"/", "a", "/a/b"} {
		if NewLoader().addSection(name, horizon{}) == "" {
			t.Errorf("the section %q is accepted", name)
		}
	}
}

// A restore can't compare its result with the meta record, so it counts the horizons.
func TestRestoreWithoutHorizon(t *testing.T) {
	samples := sampleRecords(t)
	for _, d := range samples[1:] {
		for _, missing := range d.keys() {
			if missing[0] != horizonKey {
				continue
			}
			l := NewRestorer(Restore{})
			var err error
			for _, key := range d.keys() {
				if key != missing {
					err = errors.Join(err, l.Add([]byte(key), []byte(d[key])))
				}
			}
			if err == nil {
				_, err = l.Finish(1)
			}
			if !errors.Is(err, ErrDamaged) {
				t.Errorf("without %q: %v, want ErrDamaged", missing, err)
			}
		}
	}
}
