// Prints the messages of the channel "news" with ioredis, until the end of its input. The
// arguments are the options of its connection, and statements that use the variable subscriber.
const Redis = require('ioredis')

const [options, statements] = process.argv.slice(2)
const subscriber = new Redis(eval(`({${options}})`))
subscriber.on('error', (err) => console.error(err.message))
subscriber.on('message', (_, message) => console.log(message))
subscriber.subscribe('news')
eval(statements)
process.stdin.on('end', () => process.exit()).resume()
