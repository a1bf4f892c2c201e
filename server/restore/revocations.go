package restore

// This file keeps a restore to an earlier moment from giving back access that was revoked since.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/backup"
	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// ruleHistory has the known versions of the access rules in one timeline, by identity and in the
// order of their revs.
type ruleHistory map[string][]ruleVersion

type ruleVersion struct {
	rev, time int64
	exists    bool
	text      string
}

// add records a change of any file. Changes may come in any order, and repeat.
func (h ruleHistory) add(rev, time int64, op store.Op) {
	name, ok := strings.CutPrefix(op.Path, rulePrefix)
	if !ok {
		return
	}
	i, known := slices.BinarySearchFunc(h[name], rev, func(v ruleVersion, rev int64) int { return cmp.Compare(v.rev, rev) })
	if !known {
		h[name] = slices.Insert(h[name], i, ruleVersion{rev, time, !op.Del, string(op.Value)})
	}
}

// visit is a function for store.Restore.Visit.
func (h ruleHistory) visit(e *store.Event) {
	h.add(e.Rev, e.Time, store.Op{Path: e.Path(), Value: e.Value(), Del: e.Del()})
}

// last returns the newest version of a rule. Without any, the rule does not exist.
func (h ruleHistory) last(name string) (v ruleVersion) {
	if versions := h[name]; len(versions) > 0 {
		v = versions[len(versions)-1]
	}
	return v
}

// parse returns the rule in v. A deleted or invalid rule admits no caller.
func (v ruleVersion) parse(name string) *access.Rule {
	rule, err := access.Parse(name, v.text)
	if err != nil {
		return &access.Rule{Name: name}
	}
	return rule
}

// laterRules holds the rules that a backup or an archive has from after the restored moment.
type laterRules struct {
	// own is the timeline of that moment. Whatever it lacks at its end was revoked.
	own ruleHistory
	// others are the timelines of later restores. They may have started before that moment, so
	// they can lack rights that were never revoked. Only their changes count.
	others []ruleHistory
	// warnings name the places where a revocation may be missed.
	warnings []string
}

// laterRulesOf reads the rules of an archive, from the timeline of the backup start on.
func laterRulesOf(ctx context.Context, d *archive.Dir, start archive.Backup) (*laterRules, error) {
	l := new(laterRules)
	for _, t := range d.Timelines() {
		if t.End < start.Rev {
			continue
		}
		h, err := l.read(ctx, d, t)
		if err != nil {
			return nil, err
		}
		if l.own == nil {
			l.own = h
		} else {
			l.others = append(l.others, h)
		}
	}
	return l, nil
}

// read returns the rules in the newest intact backup of a timeline, with all later changes, even
// those behind a hole. For another timeline than l.own, it begins with the oldest backup.
func (l *laterRules) read(ctx context.Context, d *archive.Dir, t archive.Timeline) (ruleHistory, error) {
	newestFirst := slices.Clone(t.Backups)
	slices.Reverse(newestFirst)
	h, newest, err := l.readFirstIntact(ctx, newestFirst)
	if err != nil {
		return nil, err
	}
	from := newest
	if l.own != nil {
		early := h
		if t.Backups[0].Path != newest.Path {
			if early, from, err = l.readFirstIntact(ctx, t.Backups); err != nil {
				return nil, err
			}
		}
		for name, versions := range early {
			if h[name] == nil { // the deletion has left the history
				h.add(newest.Rev, newest.Time.UnixNano(), store.Op{Path: rulePrefix + name, Del: true})
			}
			for _, v := range versions {
				h.add(v.rev, v.time, store.Op{Path: rulePrefix + name, Value: []byte(v.text), Del: !v.exists})
			}
		}
		if from.Oldest > from.restoredAt {
			l.warn(fmt.Errorf("the archive lacks the history between an earlier restore and %s", from.Path))
		}
	}
	for c, err := range d.ChangesBetween(from.Rev, t.End) {
		if err != nil {
			l.warn(err)
		}
		for _, op := range c.Command.Ops {
			h.add(c.Rev, c.Time, op)
		}
	}
	return h, nil
}

// intactBackup is a backup that has been read.
type intactBackup struct {
	archive.Backup
	restoredAt int64 // the rev at which its timeline has begun
}

// readFirstIntact returns the rules in the first of backups that is intact, or none if all are damaged.
func (l *laterRules) readFirstIntact(ctx context.Context, backups []archive.Backup) (ruleHistory, intactBackup, error) {
	for _, b := range backups {
		h, found := ruleHistory{}, intactBackup{Backup: b}
		visit := func(e *store.Event) {
			h.visit(e)
			if e.Path() == archive.EpochFile {
				found.restoredAt = max(found.restoredAt, e.Rev)
			}
		}
		_, err := salvageFile(ctx, b.Path, "", &store.Restore{SameRevs: true, Visit: visit, Omit: func(string) bool { return true }})
		if !errors.Is(err, backup.ErrDamaged) {
			return h, found, err
		}
		l.warn(fmt.Errorf("%s: %w", b.Path, err))
	}
	return ruleHistory{}, intactBackup{Backup: backups[0]}, nil
}

func (l *laterRules) warn(err error) {
	if text := err.Error() + "; a revocation in it may be missed"; !slices.Contains(l.warnings, text) {
		l.warnings = append(l.warnings, text)
	}
}

// revokeAgain removes the credentials, identities and rights from st that were revoked after moment,
// and returns their descriptions. It adds none, because an intruder may have made them.
//
// The credentials go first. So a revert to the rev unrevoked gives rights back, but no leaked token.
func (l *laterRules) revokeAgain(st *store.Store, node string, moment time.Time) (revoked []string, unrevoked int64, err error) {
	var deleted []string
	var kept []*access.Rule
	st.Each(rulePrefix+"**", func(e *store.Event) {
		if name := strings.TrimPrefix(e.Path(), rulePrefix); l.wasDeleted(name, moment) {
			deleted = append(deleted, name)
		} else {
			kept = append(kept, ruleVersion{text: string(e.Value())}.parse(name))
		}
	})
	for _, step := range []narrowFunc{narrowCredentials, narrowRights} {
		unrevoked = st.Rev()
		for _, rule := range kept {
			changes := l.narrow(rule, moment, step)
			if changes == nil {
				continue
			}
			if err := revoke(st, node, store.Op{Path: rulePrefix + rule.Name, Value: []byte(rule.Text())}); err != nil {
				return nil, 0, err
			}
			revoked = append(revoked, changes...)
		}
	}
	if err := revokeRules(st, node, deleted); err != nil {
		return nil, 0, err
	}
	return slices.Sorted(slices.Values(append(revoked, deleted...))), unrevoked, nil
}

// wasDeleted reports whether a timeline has deleted a rule after moment, and ends without it.
func (l *laterRules) wasDeleted(name string, moment time.Time) bool {
	return !l.own.last(name).exists || slices.ContainsFunc(l.others, func(h ruleHistory) bool {
		last := h.last(name)
		return !last.exists && last.time > moment.UnixNano()
	})
}

// narrowFunc takes from rule what it shares with before and last lacks, and describes that.
type narrowFunc func(rule, before, last *access.Rule) (changes []string)

// narrow applies step to rule for each change after moment, and describes the result.
func (l *laterRules) narrow(rule *access.Rule, moment time.Time, step narrowFunc) []string {
	changes := step(rule, rule, l.own.last(rule.Name).parse(rule.Name))
	for _, h := range l.others {
		versions := h[rule.Name]
		last := h.last(rule.Name).parse(rule.Name)
		for i := 1; i < len(versions); i++ {
			if versions[i].time > moment.UnixNano() && versions[i-1].exists {
				changes = append(changes, step(rule, versions[i-1].parse(rule.Name), last)...)
			}
		}
	}
	for i, what := range changes {
		changes[i] = rule.Name + ": " + what
	}
	return changes
}

// narrowRights narrows rule to the rights of last, if last lacks a right that rule shares with before.
func narrowRights(rule, before, last *access.Rule) (changes []string) {
	shared := *before
	shared.Narrow(rule)
	if shared.Narrow(last) == nil {
		return nil
	}
	return rule.Narrow(last)
}

// narrowCredentials makes each credential that rule shares with before end no later than it does in
// last, and describes those that it has changed.
func narrowCredentials(rule, before, last *access.Rule) (changes []string) {
	until := map[string]time.Time{}
	maps.Copy(until, rule.Until)
	var kept []string
	for _, credential := range rule.Credentials {
		shared := slices.Contains(before.Credentials, credential)
		if shared && !slices.Contains(last.Credentials, credential) {
			changes = append(changes, credential)
			continue
		}
		kept = append(kept, credential)
		end, expires := until[credential]
		if sooner, ok := last.Until[credential]; ok && shared && (!expires || sooner.Before(end)) {
			until[credential] = sooner
			changes = append(changes, credential+" after "+sooner.Format(time.RFC3339))
		}
	}
	rule.Credentials = kept
	rule.Until = until
	return changes
}
