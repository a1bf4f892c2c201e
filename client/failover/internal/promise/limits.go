package promise

import "time"

const (
	// callLimit bounds one read or write of the secret.
	callLimit = 3 * time.Second
	// requestLimit bounds one request for a promise.
	requestLimit = 500 * time.Millisecond
	// checkEvery is the interval at which an agent that needs no promises checks
	// whether that has changed.
	checkEvery = 500 * time.Millisecond
	// rehearseEvery is the interval at which the master checks whether the other
	// agents could promise. It reports a problem after rehearsals consecutive
	// failures, since an agent may just be restarting.
	rehearseEvery = 5 * time.Second
	rehearsals    = 2
	// secretEvery is the interval at which the group's secret is read. minSecret is
	// its minimum length in bytes.
	secretEvery = 5 * time.Second
	minSecret   = 16
	// maxMessage is the maximum size of a request or response in bytes.
	maxMessage = 4 << 10
)
