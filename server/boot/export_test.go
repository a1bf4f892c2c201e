package boot

import "github.com/doozer-store/doozer/client/inspect"

// WrapViewStore passes the store of each view, and of each count of the problems, through wrap.
func (c *Config) WrapViewStore(wrap func(inspect.Store) inspect.Store) { c.wrapViewStore = wrap }
