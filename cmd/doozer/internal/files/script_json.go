package files

import (
	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/txnjson"
)

// parseJSON parses the input of txn --json, which is one object. note is called
// with a warning for each probable mistake.
func parseJSON(input []byte, note func(string)) (client.Txn, error) {
	var t client.Txn
	in, err := txnjson.Parse(input, note)
	if err != nil {
		return t, err
	}
	for _, c := range in.If {
		if c.Missing {
			t.If = append(t.If, client.Missing(c.Path))
		} else {
			t.If = append(t.If, client.Unchanged(c.Path, c.Rev))
		}
	}
	for _, o := range in.Do {
		t.Do = append(t.Do, client.Op{Path: o.Path, Value: o.Value, Del: o.Del})
	}
	t.Message = in.Message
	return t, nil
}
