package ring

import "testing"

// The simple distribution methods, with a few words as keys.
func TestMethods(t *testing.T) {
	tests := []struct {
		method, key string
		n, want     int
	}{
		{"first letter", "apple", 4, 0}, {"first letter", "fig", 4, 0}, {"first letter", "grape", 4, 1}, {"first letter", "mango", 4, 1},
		{"first letter", "nut", 4, 2}, {"first letter", "strawberry", 4, 2}, {"first letter", "tomato", 4, 3}, {"first letter", "Zucchini", 4, 3},
		{"first letter", "0", 4, 0}, {"first letter", "", 4, 0}, {"first letter", "éclair", 4, 3}, {"first letter", "x", 1, 0}, {"first letter", "b", 40, 3},
		{"crc32", "apple", 4, 0xa92ed050 % 4}, {"crc32", "123456789", 1000, 0xcbf43926 % 1000},
		{"md5", "", 1000, 366}, {"md5", "hello", 10, 4},
	}
	for _, tt := range tests {
		for _, m := range textbookMethods() {
			if got := m.Pick(tt.key, tt.n); m.Name == tt.method && got != tt.want {
				t.Errorf("%s of %q, %d: %d, want %d", tt.method, tt.key, tt.n, got, tt.want)
			}
		}
	}
}

func TestDeviation(t *testing.T) {
	if got := deviation([]float64{2, 4, 4, 4, 5, 5, 7, 9}); got != 0.4 {
		t.Errorf("%f", got)
	}
	if got := deviation(nil); got != 0 {
		t.Errorf("of none: %f", got)
	}
}
