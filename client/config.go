package client

import "fmt"

// The configs hold the values of options in fields. Wrappers and fakes of a Client
// use them to read the options of their callers. A field is zero if no option sets
// it.

// ReadConfig holds the values of ReadOptions.
type ReadConfig struct {
	// Rev is the rev of AtRev. Zero means the current rev.
	Rev      int64
	Local    bool
	NoValues bool
	// Limit is the maximum number of entries. Zero means no limit.
	Limit int
	// Served is the function of the option Served, which describes when to call it.
	Served func(Header)
}

// WriteConfig holds the values of WriteOptions.
type WriteConfig struct {
	// If is the condition, without a path. Its kind is CondAny if there is no
	// condition.
	If      Cond
	Message string
	// err reports conditions that contradict each other.
	err error
}

// WatchConfig holds the values of WatchOptions.
type WatchConfig struct {
	From     int64
	Snapshot bool
	Local    bool
	NoResync bool
	// Progress is the function of the option Progress, which describes when to call
	// it.
	Progress func(rev int64)
	// Resynced is the function of the option Resynced, which describes when to call
	// it.
	Resynced func(from, to int64)
}

// LogConfig holds the values of LogOptions.
type LogConfig struct {
	// From and To are the first and last rev. Zero means the start or end of the
	// history.
	From, To int64
	// Last is the maximum number of events, counted from the newest. Zero means no
	// limit.
	Last     int
	Local    bool
	NoValues bool
	// Served is the function of the option Served, which describes when to call it.
	Served func(Header)
	// Thinned is the function of the option Thinned, which describes when to call it.
	Thinned func(oldest int64)
}

// ReadConfigOf returns the values of opts.
func ReadConfigOf(opts ...ReadOption) ReadConfig {
	if len(opts) == 0 {
		return ReadConfig{} // the usual case: avoid the allocation
	}
	var cfg ReadConfig
	for _, o := range opts {
		o.read(&cfg)
	}
	return cfg
}

// WriteConfigOf returns the values of opts. The error is ErrBadRequest if
// conditions contradict each other.
func WriteConfigOf(opts ...WriteOption) (WriteConfig, error) {
	if len(opts) == 0 {
		return WriteConfig{}, nil
	}
	var cfg WriteConfig
	for _, o := range opts {
		o.write(&cfg)
	}
	return cfg, cfg.err
}

// WatchConfigOf returns the values of opts.
func WatchConfigOf(opts ...WatchOption) WatchConfig {
	var cfg WatchConfig
	for _, o := range opts {
		o.watch(&cfg)
	}
	return cfg
}

// LogConfigOf returns the values of opts.
func LogConfigOf(opts ...LogOption) LogConfig {
	var cfg LogConfig
	for _, o := range opts {
		o.log(&cfg)
	}
	return cfg
}

// and adds a condition. All conditions have to hold.
func (c *WriteConfig) and(cond Cond) {
	switch {
	case c.If.Kind == CondAny:
		c.If = cond
	case c.If.Kind != cond.Kind:
		c.err = fmt.Errorf("%w: IfMissing contradicts IfRev and IfExists", ErrBadRequest)
	default:
		c.If.Rev = min(c.If.Rev, cond.Rev)
	}
}
