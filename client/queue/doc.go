// Package queue provides work queues. The operations are those of beanstalkd: put,
// reserve, touch, done, release, bury, kick and peek.
//
//	q, err := queue.Open(c, "mail")
//	id, err := q.Put(ctx, []byte("to: ann@example.com"))
//
//	// In any number of workers, until ctx is done:
//	err = q.Work(ctx, s, time.Minute, func(ctx context.Context, job *queue.Job) error {
//		return send(ctx, job.Body)
//	})
//
// c is a *client.Client from client.Open, and s a session from session.Open(ctx, c).
// A program needs one of each.
//
// Reserve and the methods of Job do the same in single steps. If a signal cancels
// ctx, call Done with another context, such as context.WithoutCancel(ctx).
// Otherwise Done fails, and another worker processes the job again.
//
// Use this package for work that must not be lost, with up to a few hundred jobs
// per second and a few thousand waiting jobs. Every state change of a job is a
// write to a majority of the nodes. For higher rates, use a message broker.
//
// # States of a job
//
//	       put            reserve            done
//	    ────────> ready ───────────> reserved ────> gone
//	                ^ ^                │ │ │
//	put with delay  │ └────────────────┘ │ └───────> buried
//	    ────────> delayed <──────────────┘ release     │ kick
//	                ^       with delay                 v
//	                └─ after the delay it is ready   ready
//
// Workers get the most urgent job first. Jobs with the same priority are served in
// the order in which they were put. If 32 or more jobs are ready, a worker gets one
// of the first 32.
//
// Each job is processed at least once. If a worker loses a job, another worker gets
// it, and Done fails for the first worker. So a job can be processed more than
// once.
//
// # Failures
//
// When a worker dies, its jobs become ready again as soon as its session has
// expired (see package session). This happens at once if another worker with the same
// identity runs on the same Linux machine, and otherwise after the TTL. A job also
// becomes ready again if a worker has not called Touch within the job's time to run.
// To bury jobs that fail again and again, or crash their workers, reserve them with
// Queue.BuryAfter:
//
//	err = q.BuryAfter(5, time.Minute).Work(ctx, s, time.Minute, sendJob)
//
// A job is never buried before a worker has got it. To ensure that, its last try costs one
// more write. If the worker dies before that write, the job gets another try.
//
// If the store is unavailable for so long that a job's context is cancelled, the worker has one
// TTL to stop. Its session then records a failed try, as soon as the store is back. A worker that can't
// stop keeps the job if it calls Touch in that time, with another context.
//
// Waiting workers form a queue too, and the first one gets the next job. If its
// machine dies or is suspended, the workers behind it wait until its session has
// expired.
//
// # A full store
//
// If the store or the queue's directory has reached its size limit, Put fails, but
// workers continue. They may store only the beginning of the reason for a failure.
//
// A full store also has no room for locks and sessions, so workers do without them. If
// a worker without a session dies, its job becomes ready after the time to run. To start
// a worker in a full store, open its session with session.EvenIfFull.
//
// # Files
//
// Each job is one file, whose directory is named after the job's state. The file
// contains a line of JSON followed by the body. In a large file, spaces after the JSON
// keep room for later states.
//
//	/queue/<name>/ready/<priority>-<rev>-<n>                {"v":1,"tries":0,"ttr_ms":120000}
//	/queue/<name>/delayed/<priority>-<rev>-<n>              {"v":1,"tries":0,"ttr_ms":120000,"delay_ms":5000}
//	/queue/<name>/reserved/<session>-<n>-<priority>-<rev>-<n>
//	/queue/<name>/buried/<priority>-<rev>-<n>               {"v":1,"tries":5,"ttr_ms":120000,"reason":"no paper"}
//
// Waiting workers queue for the lock queue/<name>. The session that holds the lock
// queue/<name>/keeper makes reserved and delayed jobs ready again when they are
// due. A session gives that lock up if it has not waited for a job for 15 to 30 s, and
// no job is reserved or delayed. So a worker can use ever new queues.
//
// # Access rights
//
// In a secured cluster, programs need these flags of 'doozer access add':
//
//	--write '/queue/NAME/**'                       all programs
//	--lock queue/NAME --lock queue/NAME/keeper     workers
package queue
