// Package services has the verbs for the packages that docs/services.md describes.
// They are registry, once, queue, barrier, sequence and flag.
//
// Package runner runs their commands.
// once runs its command under a lock, and queue work while its job is reserved, so
// the command stops before another machine can run it.
package services
