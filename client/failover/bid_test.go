package failover

import "testing"

// TestStoredSource checks the flags in which the agents of all versions publish a Source.
func TestStoredSource(t *testing.T) {
	for source, flags := range map[Source]string{
		SourceMemory:        ``,
		SourceNone:          `,"restarted":true,"leftover":true`,
		SourceRDB:           `,"restarted":true`,
		SourceWholeFile:     `,"restarted":true,"log":true,"intact":true`,
		SourceUncheckedFile: `,"restarted":true,"log":true`,
		SourceFailedFile:    `,"restarted":true,"log":true,"intact":true,"old":true`,
		SourceOlderFile:     `,"restarted":true,"log":true,"old":true`,
		SourceCutFile:       `,"restarted":true,"log":true,"old":true,"short":true`,
	} {
		bid := Bid{Node: "a", Keys: 3, Source: source}
		want := `{"node":"a","session":"","run_id":"","replid":"","offset":0,"second":0,"priority":0,"keys":3` + flags + `}`
		if got := string(bid.Encode()); got != want {
			t.Errorf("source %d is stored as\n%s, want\n%s", source, got, want)
		}
		if got, err := parse[Bid]([]byte(want), "bid"); got != bid || err != nil {
			t.Errorf("%s is read as %+v, %v", want, got, err)
		}
	}
	if got, err := parse[Bid]([]byte(`{"log":true}`), "bid"); got.Source != SourceMemory || err != nil {
		t.Errorf("a running server with an append-only file is read as %+v, %v", got, err)
	}
}
