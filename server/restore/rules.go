package restore

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/internal/format/nodeauthor"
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
	c := store.Command{Kind: store.System, Author: nodeauthor.Of(node), Message: "revoked by the restore", Ops: []store.Op{op}}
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
