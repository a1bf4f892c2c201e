package archive

import (
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doozer-store/doozer/backup/archive"
)

// archiveMetrics returns the metrics of an archiver. copyStamp is the value of --copy-stamp.
func archiveMetrics(a *archive.Archiver, copyStamp string) *prometheus.Registry {
	started := time.Now()
	lag := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "doozer_archive_lag_seconds",
		Help: "Seconds since the archive last had all changes, or since the archiver started.",
	}, func() float64 {
		return min(time.Since(started), time.Since(a.Health().Confirmed)).Seconds()
	})
	backupOK := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "doozer_archive_backup_ok",
		Help: "1 if the last backup that was due has loaded and still exists, otherwise 0.",
	}, func() float64 {
		if a.Health().BackupOK {
			return 1
		}
		return 0
	})
	registry := prometheus.NewRegistry()
	registry.MustRegister(lag, backupOK)
	if copyStamp == "" {
		return registry
	}
	registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "doozer_archive_copy_lag_seconds",
		Help: "Age of the file in --copy-stamp, up to which the copy is complete. " +
			"While the file is missing or dated in the future, seconds since the archiver started.",
	}, func() float64 {
		info, err := os.Stat(copyStamp)
		if err != nil || time.Until(info.ModTime()) > archive.ClockLimit {
			return time.Since(started).Seconds()
		}
		return max(time.Since(info.ModTime()), 0).Seconds()
	}))
	return registry
}
