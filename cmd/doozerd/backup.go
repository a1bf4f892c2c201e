package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/restore"
	"github.com/spf13/cobra"
)

const filterHelp = "shell `command` that decrypts the backup: the reverse of --filter in 'doozer backup'"

func (p *program) verifyCommand() *cobra.Command {
	var filter string
	cmd := &cobra.Command{
		Use:   "verify FILE",
		Short: "Check a backup and describe its content",
		Long: `verify loads a backup of 'doozer backup' like a restore, but writes nothing. It
detects any changed, missing or extra byte. It needs about 1.3 times the memory
of a node with this data.

For the directory of 'doozer archive', it loads every backup, replays the
changes after it, and compares the result with the next backup. That needs twice
the memory. It fails if data is damaged, if a missing file makes the latest
changes unusable, or if there are files of two histories.

The verdict is "whole", or "incomplete" with a warning about what is missing.
Both can be restored, and have the exit status 0.`,
		Example: `  doozerd verify store.backup
  doozerd verify /backups/doozer
  doozerd verify --filter 'age -d -i key.txt' store.backup.age`,
		Args: oneFile,
		RunE: func(_ *cobra.Command, args []string) error {
			signal.Reset() // there is nothing to clean up
			if isArchive(args[0]) {
				return p.verifyArchive(args[0])
			}
			defer p.disableGC(args[0])()
			h, err := restore.Verify(args[0], filter)
			if err != nil {
				return err
			}
			if h.Salvaged {
				p.warn([]string{fmt.Sprintf("the history is damaged, and a restore drops it up to rev %d; all files match their hash", h.Oldest)})
			}
			var nodes []string
			for _, n := range h.Nodes {
				nodes = append(nodes, n.Name)
			}
			printTable(p.stdout, [][2]string{
				{"backup", fmt.Sprintf("%s, %d bytes", verifyVerdict(!h.Salvaged), h.Size)},
				{"cluster", fmt.Sprintf("%s, epoch %d, nodes %s", h.Cluster, h.Epoch, strings.Join(nodes, ", "))},
				{"files", strconv.FormatInt(h.Files, 10)},
				{"rev", fmt.Sprintf("%d of %s", h.Rev, formatTime(h.Time))},
				{"history", fmt.Sprintf("from rev %d: 'doozerd restore --to' can restore any of them", h.Oldest)},
				{"taken", fmt.Sprintf("%s by node %s", formatTime(h.Taken), h.Node)},
			})
			return nil
		},
	}
	cmd.Flags().StringVar(&filter, "filter", "", filterHelp)
	return cmd
}

func (p *program) verifyArchive(dir string) error {
	a, err := restore.VerifyArchive(dir)
	if err != nil {
		return err
	}
	p.warn(a.Warnings)
	printTable(p.stdout, [][2]string{{"archive", fmt.Sprintf("%s, %d backups and %d changes", verifyVerdict(len(a.Warnings) == 0), a.Backups, a.Changes)}})
	for _, r := range a.Ranges {
		printTable(p.stdout, [][2]string{{"revs", fmt.Sprintf("%d to %d, %s to %s", r.From, r.To, formatTime(r.Since), formatTime(r.Until))}})
	}
	return nil
}

// verifyVerdict returns the verdict of verify for data that can be restored.
func verifyVerdict(whole bool) string {
	if whole {
		return "whole"
	}
	return "incomplete"
}

// disableGC turns the garbage collector off until the returned function is called.
// Nearly all memory allocated for a backup remains in use, so collections would
// free hardly anything. It leaves the collector on for an archive, whose changes
// cause more garbage, and if GOGC is set.
func (p *program) disableGC(from string) (done func()) {
	if isArchive(from) || slices.ContainsFunc(p.env, func(kv string) bool { return strings.HasPrefix(kv, "GOGC=") }) {
		return func() {}
	}
	before := debug.SetGCPercent(-1)
	return func() { debug.SetGCPercent(before) }
}

// tuneRestoreGC allows a restore as much garbage as a running node, until done is
// called. For a single backup, the collector is off until loaded is called.
func (p *program) tuneRestoreGC(from string) (loaded, done func()) {
	enable := p.disableGC(from)
	tuner := sync.OnceValue(func() *gcTuner {
		enable()
		return tuneGC(p.env, 0)
	})
	loaded = func() { tuner().endStartup() }
	if isArchive(from) {
		loaded()
	}
	return loaded, func() { tuner().stop() }
}

func isArchive(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func oneFile(_ *cobra.Command, args []string) error {
	if len(args) != 1 {
		return errors.New("name exactly one backup")
	}
	return nil
}

// onlyFlags rejects arguments, with a hint at the probable mistake.
func onlyFlags(remedy string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return fmt.Errorf("unexpected argument %q: %s", args[0], remedy)
		}
		return nil
	}
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func printTable(out io.Writer, rows [][2]string) {
	for _, r := range rows {
		fmt.Fprintf(out, "%-8s %s\n", r[0], r[1])
	}
}

func (p *program) restoreCommand() *cobra.Command {
	var r restore.Options
	var to string
	cmd := &cobra.Command{
		Use:   "restore --from FILE --data-dir NEW",
		Short: "Create a new cluster from a backup",
		Long: `restore creates the data directory of a single node from a backup of
'doozer backup'. The other nodes join it with empty directories. First stop all
nodes of the old cluster, or use --copy.

Clients reconnect by themselves. Watches with a snapshot report the differences,
and others fail. Locks are lost, and acquired again. All revs increase, so no
rev from after the backup is used twice. Nodes and clients reject the remaining
nodes of the old cluster.

If you restore three times in quick succession, restart the clients afterwards:
they may take the last restore for an older one, and reject it.

--to restores an earlier rev or time from the history in the backup; 10m means
ten minutes ago. A time can also be 14:00, 'yesterday 14:00', a date, or what
date and git log print. With the directory of 'doozer archive' as FILE, it can
be any moment since the start of the archive.

Sequences continue at higher numbers, and jobs in queues are buried, because the
backup doesn't show which numbers and jobs were used since. --live-state keeps
both as they were.

Credentials and rights that were revoked between --to and the end of FILE stay
revoked. Name the identities that you have revoked after that in --revoke.`,
		Example: `  doozerd restore --from store.backup --data-dir /var/lib/doozer-new
  doozerd restore --from store.backup --to 4711 --data-dir NEW
  doozerd restore --from store.backup --to '2026-12-23 15:04' --data-dir NEW
  doozerd restore --from /backups/doozer --to '2026-12-23 15:04' --data-dir NEW
  doozerd restore --from store.backup --revoke lost-laptop,old-ci --data-dir NEW
  doozerd restore --from store.backup --copy --data-dir /tmp/test`,
		Args: onlyFlags("--from names the backup, and a time with a space needs quotes"),
		RunE: func(_ *cobra.Command, _ []string) error {
			if r.From == "" {
				return errors.New("--from is missing: name a backup")
			}
			var err error
			if r.Rev, r.Time, err = parseMoment(to); err != nil {
				return err
			}
			loaded, done := p.tuneRestoreGC(r.From)
			defer done()
			r.OnLoaded = loaded
			var out *restore.Result
			err = p.interruptible(func(ctx context.Context) (err error) {
				out, err = restore.FromBackup(ctx, r)
				return err
			})
			if err != nil {
				return err
			}
			p.warnIncomplete(out)
			p.printRestored(out, r.DataDir, r.Copy)
			p.printLiveState(&out.LiveState)
			p.printAccess(out)
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&r.From, "from", "", "backup `file`, archive directory, or - for standard input")
	f.StringVar(&r.DataDir, "data-dir", "", "new or empty `directory` for the node's data")
	f.StringVar(&r.Name, "name", "", "`name` of the node (default: the node that made the backup)")
	f.StringVar(&to, "to", "", "rev or time to restore (default: end of the backup)")
	f.BoolVar(&r.KeepLiveState, "live-state", false, "keep the numbers of sequences and the jobs in queues, so they may be used twice")
	f.StringSliceVar(&r.Revoke, "revoke", nil, "`names` of identities that get no access; '*' means all")
	f.BoolVar(&r.Copy, "copy", false, "create a separate cluster that can run beside the old one")
	f.StringVar(&r.Filter, "filter", "", filterHelp)
	return cmd
}

// warnIncomplete names what may be missing, and the damaged files of an archive that were skipped.
func (p *program) warnIncomplete(out *restore.Result) {
	p.warn(out.Warnings)
	for _, err := range out.Damaged {
		fmt.Fprintf(p.stderr, "doozerd: %v; skipped, because this state does not need it\n", err)
	}
}

func (p *program) warn(warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(p.stderr, "doozerd: warning:", w)
	}
}

func (p *program) printRestored(r *restore.Result, dir string, isCopy bool) {
	flags := "its usual --node FILE or flags"
	if isCopy { // the usual ones have the addresses of the original
		flags = "--insecure, which serves every user of this machine; " +
			"beside another node, also choose free ports with --listen, --peer-listen and --web"
	}
	printTable(p.stdout, [][2]string{
		{"restored", fmt.Sprintf("%d files, as of %s", r.Files, formatTime(r.Time))},
		{"rev", fmt.Sprintf("%d: every rev is higher by %d", r.Rev, r.Risen)},
		{"epoch", strconv.FormatUint(r.Epoch, 10)},
		{"start", fmt.Sprintf("node %s with --data-dir %s and %s", r.Name, dir, flags)},
	})
	if r.Leases > 0 {
		fmt.Fprintf(p.stdout, `
%d etcd leases have ended, and their keys are deleted. Their owners may not know that yet:
start the node at least one TTL after the old nodes have stopped.
`, r.Leases)
	}
}

// printLiveState reports what the restore has changed so that no number and no job is
// used twice.
func (p *program) printLiveState(l *restore.LiveState) {
	if len(l.Sequences) > 0 {
		var list []string
		for _, name := range slices.Sorted(maps.Keys(l.Sequences)) {
			list = append(list, fmt.Sprintf("%s at %d", name, l.Sequences[name]))
		}
		fmt.Fprintf(p.stdout, "\nSequences continue above all numbers that were probably used: %s.\n", abridge(list))
	}
	if l.Buried > 0 {
		fmt.Fprintf(p.stdout, "\n%d jobs are buried, because they may be done. 'doozer queue ls NAME' lists them, and\n"+
			"'doozer queue kick NAME --count %d' runs them.\n", l.Buried, l.Buried)
	}
}

// printAccess lists what stays revoked, and the identities that remain.
func (p *program) printAccess(r *restore.Result) {
	if len(r.Revoked) > 0 {
		fmt.Fprintf(p.stdout, "\nThese were revoked after --to, and stay revoked:\n  %s\n", strings.Join(r.Revoked, "\n  "))
		fmt.Fprintf(p.stdout, "To give rights back, or a deleted identity with its credentials, run this after the start:\n"+
			"  doozer revert %s/NAME --to %d\n", access.Dir, r.Unrevoked)
	}
	if len(r.Identities) > 0 {
		fmt.Fprintf(p.stdout, `
These identities have an access rule: %s.
If you have revoked a key or access token of theirs after %s, start over with
--revoke NAME and a new directory, or run 'doozer access rm NAME' at once after the start.
`, abridge(r.Identities), formatTime(r.Until))
	}
}

// maxListed is the maximum number of sequences, and of identities, that restore lists.
const maxListed = 50

// abridge joins the first elements of list, and counts the others.
func abridge(list []string) string {
	if more := len(list) - maxListed; more > 0 {
		return fmt.Sprintf("%s, and %d more", strings.Join(list[:maxListed], ", "), more)
	}
	return strings.Join(list, ", ")
}

// parseMoment parses --to. An empty string means the end of the backup.
func parseMoment(s string) (rev int64, t time.Time, err error) {
	if s == "" {
		return 0, t, nil
	}
	if rev, t, err = restore.ParseMoment(s); err != nil {
		err = fmt.Errorf("--to %q: %w", s, err)
	}
	return rev, t, err
}

func (p *program) recoverCommand() *cobra.Command {
	var into string
	var from, lost []string
	var reopen bool
	cmd := &cobra.Command{
		Use:   "recover --data-dir OLD... [--into NEW] [--lost NAME,...]",
		Short: "Restart a cluster whose majority is permanently lost or damaged",
		Long: `recover is for a cluster that has lost the disks of most of its nodes. If a
majority can still be started, start it instead, and nothing is lost.

First run recover without --into on every surviving node. It prints where the
node's log ends. Then run it with --into on the node with the highest term and,
among those, the highest index. It creates the data directory of a single node
with all data of the surviving node. The other nodes join it with empty
directories. OLD is not changed.

A cluster that has stopped in a change of voters needs a majority of both the
old and the new voters. If either majority is lost, name each surviving
directory with --data-dir, and the lost nodes with --lost.

If most nodes can't start because their files are damaged, copy their
directories to one machine, and name each with --data-dir. recover combines the
intact parts, and needs no --lost. It refuses if an acknowledged write may be
missing, and says how to give it up. A store of one node is recovered in the
same way, from its one directory. Sectors that the disk can't read count as
damage.

Old nodes that return afterwards are refused, and can't start again. If the
restore or recovery was a mistake, stop its nodes, and run recover --reopen for
each old node.`,
		Example: `  doozerd recover --data-dir /var/lib/doozer
  doozerd recover --data-dir /var/lib/doozer --into NEW --lost b,c
  doozerd recover --data-dir a --data-dir b --data-dir c --into NEW
  doozerd recover --data-dir /var/lib/only-node --into NEW
  doozerd recover --data-dir /var/lib/doozer --reopen`,
		Args: onlyFlags("--data-dir names the directory, and --lost takes names with commas between"),
		RunE: func(_ *cobra.Command, _ []string) error {
			switch {
			case len(from) == 0 || slices.Contains(from, ""):
				return errors.New("--data-dir is missing: name the data directory of a surviving node")
			case reopen && (into != "" || len(lost) > 0):
				return errors.New("--reopen changes --data-dir itself: omit --into and --lost")
			case reopen && len(from) > 1:
				return errors.New("--reopen takes one --data-dir: run it once for each node")
			case reopen:
				return datadir.Reopen(from[0])
			case into == "" && len(lost) > 0:
				return errors.New("--into is missing: name a new directory, or omit --lost to only inspect the node")
			}
			var r *restore.Recovery
			err := p.interruptible(func(ctx context.Context) (err error) {
				r, err = restore.RecoverAll(ctx, from, into, lost)
				return err
			})
			if r != nil {
				p.warn(r.Warnings)
			}
			if err != nil {
				return err
			}
			p.printRecovery(r, into, lost)
			return nil
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&from, "data-dir", nil, "data `directory` of a surviving, stopped node; repeat it to combine several")
	f.StringVar(&into, "into", "", "new or empty `directory` for the new node")
	f.BoolVar(&reopen, "reopen", false, "let the node start again on its data, if you abandon a newer restore or recovery")
	f.StringSliceVar(&lost, "lost", nil, "`names` of the permanently lost nodes")
	return cmd
}

// recoveryVerdict describes the writes that r has.
func recoveryVerdict(r *restore.Recovery, lost []string) string {
	var verdict string
	switch {
	case r.Complete:
		return fmt.Sprintf("Safe: every acknowledged write, up to rev %d.", r.Rev)
	case r.Restored == nil:
		return "Compare all surviving nodes. The one with the highest term, and then the highest index, has the most data."
	case r.Doubtful:
		verdict = fmt.Sprintf("Not proven: the data up to rev %d may be wrong or incomplete; see the warnings.", r.Rev)
	case len(lost) == 0, slices.Contains(lost, r.Name):
		verdict = fmt.Sprintf("Safe: all writes, up to rev %d.", r.Rev)
	default:
		verdict = fmt.Sprintf("Safe: all data of this node, up to rev %d.", r.Rev)
	}
	if len(lost) == 0 {
		return verdict + "\nUnknown: whether later writes were acknowledged. A newer backup may have them."
	}
	names := strings.Join(slices.Concat(lost, r.Others), " and ")
	return fmt.Sprintf("%s\nLost: later writes that only %s had. They can't be listed; a newer backup may have them.", verdict, names)
}

func (p *program) printRecovery(r *restore.Recovery, into string, lost []string) {
	printTable(p.stdout, [][2]string{
		{"node", r.Name},
		{"log", fmt.Sprintf("ends at term %d, index %d", r.Term, r.Index)},
		{"rev", fmt.Sprintf("%d of %s", r.Rev, r.Time.Format(time.RFC3339Nano))},
	})
	fmt.Fprintf(p.stdout, "\n%s\n", recoveryVerdict(r, lost))
	if r.Restored == nil {
		return
	}
	if gone := slices.DeleteFunc(slices.Clone(lost), func(name string) bool { return name == r.Name }); len(gone) > 0 {
		fmt.Fprintf(p.stdout, "Destroy the disks of %s. Without contact with the new cluster, they would serve old data.\n", strings.Join(gone, " and "))
	}
	if len(r.Others) > 0 {
		old := "is not needed any more"
		if !r.Complete {
			old = "may have later writes, so inspect it with recover first"
		}
		fmt.Fprintf(p.stdout, "Start %s with empty directories: their old data %s.\n", strings.Join(r.Others, " and "), old)
	}
	fmt.Fprintln(p.stdout)
	p.printRestored(r.Restored, into, false)
	p.printLiveState(&r.Restored.LiveState)
}
