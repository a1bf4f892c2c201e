// Package flags provides settings that can be changed while programs run. The
// programs read them from memory.
//
//	f, err := flags.Open(ctx, c, "web", flags.Config{Snapshot: "/var/cache/web/flags"})
//	defer f.Close()
//	workers := f.Int("workers", 8)
//	readOnly := f.Bool("read-only", false).WhenCutOff(true)
//
//	pool.Resize(workers.Get())
//	err = readOnly.Do(ctx, func(ctx context.Context, on bool) error {
//		if on {
//			return errReadOnly
//		}
//		return write(ctx)
//	})
//
// c is a *client.Client from client.Open.
// Flags opens its own session.
//
// A flag is a file, /flag/<name>, that contains its value as text: on, 12, 1.5,
// 30s. If the file doesn't exist, the flag has the default value that the program
// defines. If the text is not valid for the flag's type, the flag keeps its
// previous value, which is the default in a program that starts. WhenCutOff gives a
// flag a safe value for the time in which the program is disconnected.
//
// # Waiting for a change to take effect
//
// Every program that uses flags belongs to a group. The program has a file,
// /flag-seen/<group>/<session>-<n>, in which it reports the changes that it has
// seen. Await, and 'doozer flag set --wait GROUP', return when no program of the
// group uses an earlier value any more:
//
//   - If a program is connected, Await waits until the program has seen the change
//     and every Do that started with an earlier value has returned. Calls of Get
//     are not tracked, because a program may use their result for any length of
//     time.
//   - If a program does not report because it is dead, stopped or disconnected,
//     Await waits until its session has expired. By then all its flags with
//     WhenCutOff have switched to their safe values, and the contexts of their Do
//     calls are cancelled. Its other flags keep their values.
//   - A program that starts later is disconnected until it has read the current
//     values. Until then its flags with WhenCutOff have their safe values.
//
// So if a flag has WhenCutOff and is used only through Do, no program acts on an
// earlier value after Await has returned. As with locks, this requires clocks that
// run at about the same speed. It does not cover a program that is paused between
// reading the flag and writing: when the program resumes, its context is cancelled,
// but a request that is already in flight can't be stopped.
//
// # Store outages
//
// Flags keep their values during an outage. If the store is unreachable when the
// program starts, Open reads the values from the local copy in Config.Snapshot.
// Flags with WhenCutOff switch to their safe values when the TTL of the session has
// passed.
//
// # Access rights
//
// In a secured cluster, a program needs these flags of 'doozer access add':
//
//	--read '/flag/*' --write '/flag-seen/GROUP/*' --session
//
// # Costs
//
// Each program uses a session and a watch, and writes its file after each change of
// a flag. Get is an atomic load. With WhenCutOff it also reads the clock.
package flags
