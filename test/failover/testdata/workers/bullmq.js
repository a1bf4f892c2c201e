// A worker of BullMQ with the options in SETTINGS, which prints the name of each job. It
// exits at the end of its input. With JOB in the environment, the script adds that job
// instead. The arguments are the group and the host:port of each Sentinel.
const { Queue, Worker } = require('bullmq')

const [name, ...addrs] = process.argv.slice(2)
const connection = {
  name,
  sentinels: addrs.map((a) => ({ host: a.split(':')[0], port: Number(a.split(':')[1]) })),
  ...eval(`({${process.env.SETTINGS ?? ''}})`),
}

if (process.env.JOB) {
  const queue = new Queue('jobs', { connection })
  queue.add(process.env.JOB, {}).then(() => {
    console.log('added')
    process.exit()
  })
} else {
  const worker = new Worker('jobs', async (job) => console.log('done', job.name), { connection })
  worker.on('error', (err) => console.error(err.message))
  process.stdin.on('end', () => process.exit()).resume()
}
