package flags

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Flag is a setting of type T.
type Flag[T any] struct {
	f            *Flags
	defaultValue *T
	cutOff       *T
	*setting[T]
}

// setting is the state that all flags with the same name and format share. So a
// program can call a method such as Bool again instead of keeping its result.
type setting[T any] struct {
	settingState
	value atomic.Pointer[T] // nil means the default value; changed with Flags.mu held
}

// settingKey identifies a setting in Flags.settings.
type settingKey[T any] struct{ format, name string }

// settingState is the part of a setting that doesn't depend on its type. Flags.mu guards it.
type settingState struct {
	name    string
	set     func(text *string) error // applies a text from the store, or the default value if text is nil
	rev     int64                    // rev at which the flag got its value; 0 if it never changed
	textRev int64                    // rev of the latest text, even if it is invalid; 0 if there is no file
	invalid string                   // why the latest text is invalid, or empty
	uses    map[int64]int            // number of running Do calls, by the rev of their value
	// accepted is a rev at which the flag last had a valid text, or no file. It is 0 if no such rev
	// is known.
	accepted int64
}

// Bool returns a flag that is on or off. The store may also contain true or false,
// yes or no, 1 or 0. The flag has the default value while the store contains no
// value. Like all methods that return a flag, Bool panics if the name is invalid.
func (f *Flags) Bool(name string, defaultValue bool) *Flag[bool] {
	return sharedFlag(f, "bool", name, defaultValue, trimmed(parseBool))
}

// Int returns an integer flag.
func (f *Flags) Int(name string, defaultValue int) *Flag[int] {
	return sharedFlag(f, "int", name, defaultValue, trimmed(strconv.Atoi))
}

// Float returns a floating-point flag.
func (f *Flags) Float(name string, defaultValue float64) *Flag[float64] {
	return sharedFlag(f, "float", name, defaultValue, trimmed(func(text string) (float64, error) { return strconv.ParseFloat(text, 64) }))
}

// Duration returns a flag that is a duration such as 1m30s.
func (f *Flags) Duration(name string, defaultValue time.Duration) *Flag[time.Duration] {
	return sharedFlag(f, "duration", name, defaultValue, trimmed(time.ParseDuration))
}

// String returns a string flag. Its value is the exact text in the store, without a
// byte-order mark.
func (f *Flags) String(name, defaultValue string) *Flag[string] {
	return sharedFlag(f, "string", name, defaultValue, func(text string) (string, error) { return text, nil })
}

// JSON returns a flag of any type that is stored as JSON. The program must not
// modify its value.
func JSON[T any](f *Flags, name string, defaultValue T) *Flag[T] {
	return sharedFlag(f, "json", name, defaultValue, func(text string) (v T, err error) {
		if err = json.Unmarshal([]byte(text), &v); err != nil {
			err = fmt.Errorf("not JSON of type %v: %w", reflect.TypeFor[T](), err)
		}
		return v, err
	})
}

// Define returns a flag with its own text format. parse converts a text from the
// store, without surrounding white space, to a value. It is called by one goroutine
// at a time and must not call methods of f or of its flags.
//
// Call Define once for each flag and keep the result. Unlike flags of the other
// types, each call adds a flag that f updates until Close.
func Define[T any](f *Flags, name string, defaultValue T, parse func(text string) (T, error)) *Flag[T] {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &Flag[T]{f: f, defaultValue: &defaultValue, setting: addSetting(f, name, trimmed(parse))}
}

func trimmed[T any](parse func(text string) (T, error)) func(text string) (T, error) {
	return func(text string) (T, error) { return parse(strings.TrimSpace(text)) }
}

// sharedFlag returns a flag that uses the existing setting with this name and format, or
// a new one.
func sharedFlag[T any](f *Flags, format, name string, defaultValue T, parse func(text string) (T, error)) *Flag[T] {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := settingKey[T]{format, name}
	s, ok := f.settings[key].(*setting[T])
	if !ok {
		s = addSetting(f, name, parse)
		f.settings[key] = s
	}
	return &Flag[T]{f: f, defaultValue: &defaultValue, setting: s}
}

// addSetting adds a setting. The caller holds f.mu.
func addSetting[T any](f *Flags, name string, parse func(text string) (T, error)) *setting[T] {
	if err := owned.CheckName(name); err != nil {
		panic(fmt.Sprintf("flags: %v", err))
	}
	s := &setting[T]{}
	s.settingState = settingState{name: name, uses: make(map[int64]int), set: func(text *string) error {
		if text == nil {
			s.value.Store(nil)
			return nil
		}
		v, err := parse(strings.TrimPrefix(*text, "\ufeff")) // editors on Windows add a byte-order mark
		if err == nil {
			s.value.Store(&v)
		}
		return err
	}}
	f.states = append(f.states, &s.settingState)
	f.update(&s.settingState)
	sleep.Wake(f.reportDue)
	return s
}

// WhenCutOff sets the flag's safe value, which it has while this program is
// disconnected and may miss changes. Choose a value that is safe whatever the store
// contains. Call WhenCutOff before the flag is used.
func (fl *Flag[T]) WhenCutOff(value T) *Flag[T] {
	fl.cutOff = &value
	return fl
}

// Get returns the current value.
func (fl *Flag[T]) Get() T {
	if fl.cutOff != nil && !fl.f.Connected() {
		return *fl.cutOff
	}
	return fl.current()
}

// current returns the value in the store, or the default value.
func (fl *Flag[T]) current() T {
	if v := fl.value.Load(); v != nil {
		return *v
	}
	return *fl.defaultValue
}

// Do calls fn with the current value and returns fn's error. If the flag changes in
// the meantime, callers of Await wait until fn returns. If the flag has WhenCutOff,
// fn's context is cancelled when the program is disconnected, and fn must then
// return.
func (fl *Flag[T]) Do(ctx context.Context, fn func(ctx context.Context, value T) error) error {
	// Load the connection before the value. If the connection is still valid afterwards, the
	// program was connected when it read the value.
	conn := fl.f.conn.Load()
	fl.f.mu.Lock()
	value := fl.current()
	rev := fl.rev
	fl.uses[rev]++
	fl.f.mu.Unlock()
	defer fl.f.finishUse(&fl.settingState, rev)
	if fl.cutOff == nil {
		return fn(ctx, value)
	}
	if !conn.valid() {
		return fn(ctx, *fl.cutOff)
	}
	within, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(conn.span, func() { cancel(context.Cause(conn.span)) })()
	return fn(within, value)
}

// finishUse records that a Do call has returned.
func (f *Flags) finishUse(c *settingState, rev int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	c.uses[rev]--
	if c.uses[rev] == 0 {
		delete(c.uses, rev)
		if rev != c.rev {
			sleep.Wake(f.reportDue)
		}
	}
}

// update sets the value of a flag from f.texts. The caller holds f.mu.
func (f *Flags) update(c *settingState) {
	t, there := f.texts[c.name]
	switch {
	case !there && c.textRev != 0:
		_ = c.set(nil) // the default value is always valid
		c.rev = f.rev
		c.textRev = 0
		c.invalid = ""
	case there && c.textRev != t.rev:
		c.textRev, c.invalid = t.rev, ""
		if err := c.set(&t.text); err != nil {
			c.invalid = err.Error()
			f.cfg.Logger.Warn("flag keeps its previous value because the new one is invalid", "flag", c.name, "rev", t.rev, "reason", err)
			return
		}
		c.rev = t.rev
	}
	if c.invalid == "" {
		c.accepted = max(c.textRev, f.rev)
	}
}

func parseBool(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "on", "true", "yes", "1":
		return true, nil
	case "off", "false", "no", "0":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither on nor off", text)
}
