package archive

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/backup/archive"
)

// A stamp in the future proves nothing, so the lag counts from the start of the archiver.
func TestCopyStamp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stamp := filepath.Join(t.TempDir(), "stamp")
		registry := archiveMetrics(new(archive.Archiver), stamp)
		time.Sleep(time.Hour)
		for age, want := range map[time.Duration]float64{time.Minute: 60, -time.Second: 0, -time.Minute: 3600} {
			at := time.Now().Add(-age)
			if err := errors.Join(os.WriteFile(stamp, nil, 0o600), os.Chtimes(stamp, at, at)); err != nil {
				t.Fatal(err)
			}
			families, err := registry.Gather()
			if err != nil {
				t.Fatal(err)
			}
			values := map[string]float64{}
			for _, f := range families {
				values[f.GetName()] = f.GetMetric()[0].GetGauge().GetValue()
			}
			if got := values["doozer_archive_copy_lag_seconds"]; got != want {
				t.Errorf("with a stamp of age %v, the lag is %v s, want %v", age, got, want)
			}
		}
	})
}
