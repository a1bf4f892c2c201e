package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/backup"
	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// everyIdentity is the element of Options.Revoke that stands for all identities.
const everyIdentity = "*"

// revokeRules deletes the access rules of the identities in names from st, the
// state of a restored cluster whose first node is called node.
func revokeRules(st *store.Store, node string, names []string) error {
	all := identitiesIn(st)
	if slices.Contains(names, everyIdentity) {
		names = all
	}
	for _, name := range names {
		if !slices.Contains(all, name) {
			return fmt.Errorf("--revoke %s: the backup has no access rule for it, only for: %s", name, strings.Join(all, ", "))
		}
		if err := revoke(st, node, store.Op{Path: rulePrefix + name, Del: true}); err != nil {
			return err
		}
	}
	return nil
}

// revoke applies op, which deletes or narrows an access rule.
func revoke(st *store.Store, node string, op store.Op) error {
	c := store.Command{Kind: store.System, Author: "node " + node, Message: "revoked by the restore", Ops: []store.Op{op}}
	if res, _ := st.Apply(st.Index()+1, time.Now().UnixNano(), c.Append(nil)); res.Err != nil {
		return fmt.Errorf("revoke access in %s: %w", op.Path, res.Err)
	}
	return nil
}

// rulePrefix and the name of an identity make the path of its rule.
const rulePrefix = access.Dir + "/"

// identitiesIn returns the names of the identities that have an access rule.
func identitiesIn(st *store.Store) (names []string) {
	st.Each(rulePrefix+"**", func(e *store.Event) {
		names = append(names, strings.TrimPrefix(e.Path(), rulePrefix))
	})
	return names
}

// lastRules has the newest version of each access rule in a backup or an archive, by identity.
type lastRules map[string]ruleVersion

type ruleVersion struct {
	rev    int64
	exists bool
	text   string
}

// add records a change of any file. Changes may come in any order.
func (last lastRules) add(rev int64, op store.Op) {
	if name, ok := strings.CutPrefix(op.Path, rulePrefix); ok && rev >= last[name].rev {
		last[name] = ruleVersion{rev: rev, exists: !op.Del, text: string(op.Value)}
	}
}

// visit is a function for store.Restore.Visit.
func (last lastRules) visit(e *store.Event) {
	last.add(e.Rev, store.Op{Path: e.Path(), Value: e.Value(), Del: e.Del()})
}

// lastRulesOf returns the rules of the newest intact backup in d, with all later changes, even
// those behind a hole. The warnings name the files that it could not read.
func lastRulesOf(ctx context.Context, d *archive.Dir) (last lastRules, warnings []string, err error) {
	warn := func(err error) { warnings = append(warnings, err.Error()+"; a revocation in it may be missed") }
	for _, b := range slices.Backward(d.Backups) {
		last = lastRules{}
		onlyVisit := &store.Restore{SameRevs: true, Visit: last.visit, Omit: func(string) bool { return true }}
		_, err = salvageFile(ctx, b.Path, "", onlyVisit)
		if errors.Is(err, backup.ErrDamaged) {
			warn(fmt.Errorf("%s: %w", b.Path, err))
			continue
		}
		if err != nil {
			break
		}
		for c, err := range d.ChangesAfter(b.Rev) {
			if err != nil {
				warn(err)
			}
			for _, op := range c.Command.Ops {
				last.add(c.Rev, op)
			}
		}
		return last, warnings, nil
	}
	return nil, nil, err
}

// revokeAgain removes the identities and credentials from st that were revoked later, and
// returns their descriptions. It adds none, because an intruder may have made them.
func (last lastRules) revokeAgain(st *store.Store, node string) (revoked []string, err error) {
	var ops []store.Op
	st.Each(rulePrefix+"**", func(e *store.Event) {
		name := strings.TrimPrefix(e.Path(), rulePrefix)
		if !last[name].exists {
			ops = append(ops, store.Op{Path: e.Path(), Del: true})
			revoked = append(revoked, name)
			return
		}
		rule, err := access.Parse(name, string(e.Value()))
		if err != nil {
			return // it admits nobody
		}
		later, err := access.Parse(name, last[name].text)
		if err != nil {
			later = new(access.Rule)
		}
		if list := narrow(rule, later); list != nil {
			ops = append(ops, store.Op{Path: e.Path(), Value: []byte(rule.Text())})
			revoked = append(revoked, list...)
		}
	})
	for _, op := range ops {
		if err := revoke(st, node, op); err != nil {
			return nil, err
		}
	}
	return revoked, nil
}

// narrow makes each credential of rule end no later than it does in later, and describes those
// that it has changed.
func narrow(rule, later *access.Rule) (changed []string) {
	until := map[string]time.Time{}
	var kept []string
	for _, proof := range rule.Proofs {
		if !slices.Contains(later.Proofs, proof) {
			changed = append(changed, fmt.Sprintf("%s of %s", proof, rule.Name))
			continue
		}
		kept = append(kept, proof)
		end, expires := rule.Until[proof]
		if expires {
			until[proof] = end
		}
		if sooner, ok := later.Until[proof]; ok && (!expires || sooner.Before(end)) {
			until[proof] = sooner
			changed = append(changed, fmt.Sprintf("%s of %s, after %s", proof, rule.Name, sooner.Format(time.RFC3339)))
		}
	}
	rule.Proofs = kept
	rule.Until = until
	return changed
}
