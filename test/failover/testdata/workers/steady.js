// Adds ten jobs a second to a queue of BullMQ, and runs them, until the end of its input. It
// prints "added JOB" or "failed: ERROR", and "done JOB". The arguments are the queue, and the
// options of its connections.
const { setTimeout: sleep } = require('node:timers/promises')
const { Queue, Worker } = require('bullmq')

const [name, options] = process.argv.slice(2)
const connection = eval(`({${options}})`)
const report = (err) => console.error(err.message)

const queue = new Queue(name, { connection }).on('error', report)
new Worker(name, async (job) => console.log('done', job.id), { connection }).on('error', report)
process.stdin.on('end', () => process.exit()).resume()

async function addJobs() {
  for (let n = 0; ; n++) {
    const jobId = `job-${n}`
    await queue.add('job', {}, { jobId }).then(() => console.log('added', jobId), (err) => console.log('failed:', err.message))
    await sleep(100)
  }
}
addJobs()
