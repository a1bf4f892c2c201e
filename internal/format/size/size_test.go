package size

import "testing"

func TestParse(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "010": 10, "20 bytes": 20, "20 B": 20, "500MiB": 500 << 20, "1.5 GiB": 3 << 29, "4.0 TiB": 4 << 40, "0.1 KiB": 103,
		"500Mi": 500 << 20, "1Ki": 1024, "2G": 2e9, "3k": 3000, "129e6": 129e6, "1E": 1e18, "7Ei": 7 << 60, "500mb": 500e6, "2 gib": 2 << 30,
	} {
		if got, err := Parse(text); got != want || err != nil {
			t.Errorf("%s: %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "MiB", "-1", "1.5", "1,5 GiB", "1 000", "400m", "1 XB", "8Ei", "1e99", "1/2 GiB", "0x10"} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%q was accepted as %d", text, got)
		}
	}
}
