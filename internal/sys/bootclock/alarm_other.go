//go:build !linux

package bootclock

import "errors"

func newKernelAlarm() (Alarm, error) { return nil, errors.ErrUnsupported }
