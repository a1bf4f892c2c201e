package line

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
)

// ReadConf returns the configuration of a queue. If the queue is not in use, the
// error wraps client.ErrNotExist.
func ReadConf(ctx context.Context, st session.Store, name string) (Conf, error) {
	conf, _, err := readConf(ctx, st, name)
	return conf, err
}

func readConf(ctx context.Context, st session.Store, name string, opts ...client.ReadOption) (conf Conf, rev int64, err error) {
	if err := checkName(name); err != nil {
		return Conf{}, 0, err
	}
	f, err := st.Get(ctx, Root+"/"+name+"/conf", opts...)
	if err != nil {
		return Conf{}, 0, err
	}
	if json.Unmarshal(f.Value, &conf) != nil || conf.V != entryVersion {
		return Conf{}, 0, fmt.Errorf("%w: %s contains %q", ErrConf, f.Path, f.Value)
	}
	return conf, f.Rev, nil
}

// SetLimit changes the number of concurrent holders. Entries that are already in
// the queue keep the old limit, so until they have left, the number of holders may
// reach the larger of the two limits. If the new limit is smaller, new entries may
// notice the death of a holder only after all older entries are gone.
//
// If the queue is not in use, the error wraps client.ErrNotExist. If it has another
// mode, the error wraps ErrConf.
func SetLimit(ctx context.Context, st session.Store, name, mode string, limit int) error {
	if err := checkLimit(limit); err != nil {
		return err
	}
	for {
		conf, rev, err := readConf(ctx, st, name)
		if err != nil {
			return err
		}
		if conf.Mode != mode {
			return fmt.Errorf("%w: %s is of mode %q", ErrConf, name, conf.Mode)
		}
		if conf.Limit == limit {
			return nil
		}
		conf.Limit = limit
		path := Root + "/" + name + "/conf"
		_, err = st.Txn(ctx, client.Txn{
			If: []client.Cond{client.Unchanged(path, rev)},
			Do: []client.Op{client.SetOp(path, recipe.JSON(conf))},
		})
		if !errors.Is(err, client.ErrRevMismatch) {
			return err
		}
	}
}
