package integration

import "testing"

// A transaction that Windows has saved is text. A value is not.
func TestSavedTransaction(t *testing.T) {
	t.Parallel()
	n := start(t)
	utf16 := "\xff\xfe"
	for _, c := range `{"do":[{"set":"/a","value":"x"}]}` + "\r\n" {
		utf16 += string(c) + "\x00"
	}
	for _, request := range [][3]string{{"POST", "/v1/txn", "x"}, {"PUT", "/v1/files/a", utf16}} {
		n.request(request[0], request[1], "", utf16)
		if _, got := n.request("GET", "/v1/files/a", "", ""); got != request[2] {
			t.Errorf("after %s %s: %q", request[0], request[1], got)
		}
	}
}
