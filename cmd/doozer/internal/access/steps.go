package access

import (
	"fmt"
	"path"
	"slices"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// maxTxnBytes limits the rules in one transaction. It leaves room for their paths and
// the message.
const maxTxnBytes = store.DefaultMaxCommand - 64<<10

// transactions divides the changes into transactions that don't depend on each other.
// So nodes can check them all in advance, and an interruption locks no client out.
// Each change requires that the rule is still the same as in the difference.
func transactions(changes []ruleChange, message string) (txns []client.Txn, err error) {
	bytes := 0 // of the last transaction
	for _, group := range groups(changes) {
		size := 0
		for _, ch := range group {
			size += len(ch.newText())
		}
		if len(group) > store.MaxOps || size > maxTxnBytes {
			return nil, fmt.Errorf("%s and %d other rules share keys or admin rights, and don't fit into one transaction; nothing was changed: change fewer of them at a time",
				path.Base(group[0].path), len(group)-1)
		}
		if len(txns) == 0 || len(txns[len(txns)-1].Do)+len(group) > store.MaxOps || bytes+size > maxTxnBytes {
			txns, bytes = append(txns, client.Txn{Message: message}), 0
		}
		bytes += size
		for _, ch := range group {
			ch.addTo(&txns[len(txns)-1])
		}
	}
	return txns, nil
}

func (ch ruleChange) addTo(t *client.Txn) {
	cond, op := client.Missing(ch.path), client.DelOp(ch.path)
	if ch.rev != 0 {
		cond = client.Unchanged(ch.path, ch.rev)
	}
	if ch.text != nil {
		op = client.SetOp(ch.path, []byte(*ch.text))
	}
	t.If, t.Do = append(t.If, cond), append(t.Do, op)
}

// adminTie is the tie of the changes that may take the rights of the caller, or of the
// last admin. Other ties are credentials, which contain a space.
const adminTie = "admin"

// groups returns the sets of changes that must be made together: those with the same
// credential, such as the two of a renamed rule, and those of admins. The admins come
// last, because the caller may be one of them.
func groups(changes []ruleChange) [][]ruleChange {
	byTie := map[string][]int{}
	ties := make([][]string, len(changes))
	successor := false // a new admin is tied to the present ones
	for i, ch := range changes {
		old, next := parseOrEmpty(ch.path, ch.old), parseOrEmpty(ch.path, ch.newText())
		ties[i] = slices.Concat(old.Proofs, next.Proofs)
		lasts := next.Admin && len(next.Proofs) > len(next.Until)
		if old.Admin || lasts && !successor {
			ties[i], successor = append(ties[i], adminTie), successor || lasts
		}
		for _, tie := range ties[i] {
			byTie[tie] = append(byTie[tie], i)
		}
	}
	taken := make([]bool, len(changes))
	collect := func(pending ...int) (group []ruleChange) {
		for ; len(pending) > 0; pending = pending[1:] {
			if i := pending[0]; !taken[i] {
				taken[i], group = true, append(group, changes[i])
				for _, tie := range ties[i] {
					pending = append(pending, byTie[tie]...)
					delete(byTie, tie)
				}
			}
		}
		return group
	}
	admins := collect(slices.Clone(byTie[adminTie])...)
	var all [][]ruleChange
	for i := range changes {
		all = append(all, collect(i))
	}
	return slices.DeleteFunc(append(all, admins), func(group []ruleChange) bool { return group == nil })
}

// parseOrEmpty parses a rule. An invalid one has no credentials and no rights.
func parseOrEmpty(file, text string) *access.Rule {
	if r, err := access.Parse(path.Base(file), text); err == nil {
		return r
	}
	return &access.Rule{}
}
