package access

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/store"
)

// Table holds all access rules at one state of the tree.
type Table struct {
	rev   int64 // of the last change of a rule
	rules map[string]*Rule
	// broken contains the errors of invalid files by name. Invalid files grant no
	// rights.
	broken map[string]error
	// owners maps each credential to the names of the rules that contain it. If
	// there are several such rules, the credential grants no rights.
	owners map[string][]string
	// hasLocks is set if a rule has a lock or session line.
	hasLocks bool
}

// Load returns the access rules in st. It does not keep st.
func Load(st *store.Store) *Table {
	files := map[string]string{}
	if st.Rules() > 0 {
		st.Each(Dir+"/**", func(e *store.Event) { files[e.Path()[len(Dir)+1:]] = string(e.Value()) })
	}
	return newTable(st.Rules(), files)
}

// newTable returns the Table for the rules in files.
func newTable(rev int64, files map[string]string) *Table {
	t := &Table{rev: rev, rules: map[string]*Rule{}, broken: map[string]error{}, owners: map[string][]string{}}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		r, err := Parse(name, files[name])
		if err != nil {
			t.broken[name] = err
			continue
		}
		t.add(r)
	}
	return t
}

func (t *Table) add(r *Rule) {
	t.rules[r.Name] = r
	t.hasLocks = t.hasLocks || r.hasSessions()
	for _, credential := range r.Credentials {
		if !slices.Contains(t.owners[credential], r.Name) {
			t.owners[credential] = append(t.owners[credential], r.Name)
		}
	}
}

// Rev returns the rev of the last change of a rule.
func (t *Table) Rev() int64 { return t.rev }

// admins returns the number of admins that have a credential without an expiry
// time.
func (t *Table) admins() (n int) {
	for _, r := range t.rules {
		if r.Admin && len(r.Credentials) > len(r.Until) {
			n++
		}
	}
	return n
}

// HasLocks reports whether a rule has a lock or session line.
func (t *Table) HasLocks() bool { return t.hasLocks }

// CheckChange returns an error if ops, which must all be for files below Dir, are not a
// valid change of the rules. The error explains how to fix it. Founders may remove
// the last admin, because they are admins themselves.
func (t *Table) CheckChange(ops []store.Op, founder bool) error {
	next := &Table{rules: maps.Clone(t.rules), owners: map[string][]string{}}
	var changed []string
	for i := range ops {
		name := strings.TrimPrefix(ops[i].Path, Dir+"/")
		delete(next.rules, name)
		if ops[i].Del {
			continue
		}
		r, err := Parse(name, string(ops[i].Value))
		if err != nil {
			return fmt.Errorf("the rule %s is not well formed, and was left as it is: %w", name, err)
		}
		next.rules[name] = r
		changed = append(changed, name)
	}
	for _, name := range slices.Sorted(maps.Keys(next.rules)) {
		next.add(next.rules[name])
	}
	for _, name := range changed {
		for _, credential := range next.rules[name].Credentials {
			if owners := next.owners[credential]; len(owners) > 1 {
				return fmt.Errorf("two rules would have the line %q: %s; it must identify a single caller, so remove it from one of them",
					credential, strings.Join(owners, " and "))
			}
		}
	}
	if !founder && t.admins() > 0 && next.admins() == 0 {
		return errors.New("the last admin can't remove itself: add another first, with \"doozer access add NAME --admin\"")
	}
	return nil
}
