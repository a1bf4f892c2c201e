package ring

import "time"

// Limits of a ring file. A file that exceeds them is invalid and causes ErrBadFile.
const (
	// MaxNodes is the maximum number of nodes. It limits the time to build a table.
	MaxNodes = 1024
	// MaxName, MaxValue and MaxZone are the maximum sizes in bytes of a node's
	// name, of its addr or ref, and of its zone.
	MaxName  = 128
	MaxValue = 1024
	MaxZone  = 128
	// MaxFile is the maximum size of a ring file in bytes. The store accepts no
	// larger files.
	MaxFile = 1 << 20
	// MaxParts is the maximum number of parts for HRW, and MaxSlots for Slots.
	// MaxSlots is smaller because the file lists the owner of each slot.
	MaxParts = 1 << 17
	MaxSlots = 1 << 14
	// MaxCopies is the maximum value of File.Copies.
	MaxCopies = 8
	// MaxPoints is the maximum number of points on an MD5 ring, for all nodes
	// together.
	MaxPoints = 1 << 18
	// MaxWeight is the largest weight. The smallest is 0.001.
	MaxWeight Weight = 1000 * One
	// MaxRefs is the maximum number of different files that the nodes refer to. A
	// Live has a watch on each of them.
	MaxRefs = 64
)

// Defaults of a File.
const (
	// With DefaultParts the shares of 100 nodes have a standard deviation of about
	// 2.8 % of their mean, which is sqrt(nodes/parts). The table takes 256 KiB.
	DefaultParts  = 1 << 17
	DefaultSlots  = 1 << 12
	DefaultPoints = 100
	DefaultCopies = 1
)

const (
	// maxEditAttempts is the number of attempts that Edit makes if other clients
	// write the file at the same time. After that it returns client.ErrRevMismatch.
	maxEditAttempts = 16
	// maxRefText is the maximum size of a file that a node refers to. A larger file
	// counts as missing.
	maxRefText = 16 << 10
	// defaultPatience is the default of Config.Patience.
	defaultPatience = time.Second
)
