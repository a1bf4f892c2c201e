package main

import (
	"context"
	"errors"
	"iter"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/doozertest"
)

// Every change of the settings arrives in order, and invalid settings are reported.
func TestFollow(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c := doozertest.Start(t, doozertest.Options{}).Client()

	write := func(value string) {
		t.Helper()
		var err error
		if value == "" {
			_, err = c.Del(ctx, path)
		} else {
			_, err = c.Set(ctx, path, []byte(value))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	steps := []struct {
		value string // "" deletes
		want  Settings
		bad   bool
	}{
		{value: `{"greeting":"good morning","limit":10}`, want: Settings{"good morning", 10}},
		{value: `{"limit":0}`, bad: true},
		{value: `{"lmit":5}`, bad: true},
		{value: `good evening`, bad: true},
		{value: `{"limit":20}`, want: Settings{"hello", 20}},
		{want: defaults},
		{value: `{"greeting":"again"}`, want: Settings{"again", 1}},
	}
	write(steps[0].value)
	following, stop := context.WithCancel(ctx)
	i := 0
	err := follow(following, c, func(s *Settings, rev int64, err error) {
		if step := steps[i]; (err != nil) != step.bad || err == nil && *s != step.want {
			t.Errorf("step %d, rev %d: %+v, %v", i, rev, s, err)
		}
		i++
		if i == len(steps) {
			stop()
			return
		}
		write(steps[i].value)
	})
	if i < len(steps) || !errors.Is(err, context.Canceled) {
		t.Errorf("%d steps, %v", i, err)
	}
}

// noWatchStore is a store that denies each watch.
type noWatchStore struct{ client.Source }

func (noWatchStore) Watch(context.Context, string, ...client.WatchOption) iter.Seq2[client.Event, error] {
	return func(yield func(client.Event, error) bool) { yield(client.Event{}, client.ErrDenied) }
}

func TestDenialIsOnlyReported(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, store *fakestore.Store) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		err := follow(ctx, noWatchStore{store.Client()}, func(_ *Settings, _ int64, err error) {
			if errors.Is(err, client.ErrDenied) {
				stop()
			}
		})
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}
