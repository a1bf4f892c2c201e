// Key files, and TLS connections that use them. Node.js only.

import { nodejs } from './runtime.js'

// A larger file was named by mistake, and could exhaust the memory.
const maxKeyFile = 8 << 20

/** @param {string} path */
export const isFile = (path) => nodejs?.getBuiltinModule('node:fs').statSync(path, { throwIfNoEntry: false })?.isFile()

/**
 * Reads a text file as the Go package internal/format/usertext does. Editors and shells on Windows may save a byte-order mark,
 * UTF-16 and CR LF. UTF-16 without a mark is recognized by a first character that is ASCII.
 * @param {string} path
 */
function readText(path) {
  const fs = nodejs?.getBuiltinModule('node:fs')
  if (!fs) return ''
  if (fs.statSync(path).size > maxKeyFile) throw new TypeError(`${path} is too large for a key file or certificate`)
  const bytes = fs.readFileSync(path)
  const head = bytes.toString('hex', 0, 4)
  if (/^(fffe0000|0000feff|..000000|000000..)/.test(head)) throw new TypeError(`${path} is UTF-32: save it as UTF-8`)
  const isBigEndian = /^(feff|00)/.test(head)
  const isUtf16 = isBigEndian || /^(fffe|..00)/.test(head)
  if (isUtf16 && bytes.length % 2 !== 0) throw new TypeError(`${path} is UTF-16, but truncated: copy the whole file`)
  const text = (isBigEndian ? bytes.swap16() : bytes).toString(isUtf16 ? 'utf16le' : 'utf8')
  return text.replace(/^\ufeff/, '').replace(/\r\n?/g, '\n')
}

/** @param {string} path */
export function readPem(path) {
  if (path.includes('-----BEGIN')) throw new TypeError("this is the content of a key file: pass the file's path")
  const text = readText(path)
  if (!text.includes('-----BEGIN')) throw new TypeError(`${path} is not a key file or certificate`)
  return text
}

/**
 * Reads the TLS options for a key and a certificate.
 * @param {{ key?: string, ca?: string }} paths
 */
function readCredentials({ key, ca }) {
  if (!key) return ca ? { ca: readPem(ca) } : {}
  const isDirectory = !key.includes('-----BEGIN') && nodejs?.getBuiltinModule('node:fs').statSync(key).isDirectory()
  const part = (/** @type {string} */ name) => readPem(isDirectory ? `${key}/${name}` : key)
  return { ca: ca ? readPem(ca) : part('ca.crt'), cert: part('tls.crt'), key: part('tls.key') }
}

/**
 * Returns the value of a line above the certificates of a key file.
 * @param {string} key
 * @param {string} name
 */
export function settingIn(key, name) {
  const header = isFile(key) ? readPem(key).split('-----BEGIN')[0] : ''
  return header.match(new RegExp(`^[ \\t]*${name}\\s+(\\S+)`, 'm'))?.[1]
}

/**
 * Returns an agent that uses a key, which `fetch` can't. Each new connection reads the files again. If they are
 * missing, damaged or of another cluster, the previous ones stay in use.
 * @param {NodeJS.Process} nodejs
 * @param {{ key?: string, ca?: string }} paths
 */
export function tlsAgent(nodejs, paths) {
  const https = nodejs.getBuiltinModule('node:https')
  const tls = nodejs.getBuiltinModule('node:tls')
  /** @param {{ text: string, secureContext: import('node:tls').SecureContext }} [known] */
  const load = (known) => {
    const options = readCredentials(paths)
    const text = JSON.stringify(options)
    return text === known?.text ? known : { text, secureContext: tls.createSecureContext(options) }
  }
  let newest = load()
  let trusted = newest // the last files that accepted a node
  let renewed = newest // no connection has older files
  /** @type {typeof newest | undefined} files that did not accept a node */
  let foreign
  const reload = () => {
    try {
      newest = load(newest)
    } catch {
      // The file is being replaced. The previous key may still be valid.
    }
    return newest
  }
  // The certificates from "doozerd init" are valid for the name doozer, whatever the address.
  const pinned = isFile(paths.ca ?? paths.key ?? '')
  /** @type {typeof tls.checkServerIdentity} */
  const checkServerIdentity = (host, cert) =>
    pinned && !tls.checkServerIdentity('doozer', cert) ? undefined : tls.checkServerIdentity(host, cert)

  // Without ALPN, a web port on loopback offers no TLS. That suits a client that couldn't verify its certificate.
  const ALPNProtocols = paths.key || paths.ca ? ['http/1.1'] : undefined
  const agent = new https.Agent({ keepAlive: true, checkServerIdentity, ALPNProtocols })
  const connect = agent.createConnection.bind(agent)
  agent.createConnection = (options, callback) => {
    const files = reload() === foreign ? trusted : newest
    const socket = connect(Object.assign({ secureContext: files.secureContext }, options), callback)
    socket?.once('secureConnect', () => (trusted = files))
    socket?.once('error', () => {
      if (Object(socket).authorizationError) foreign = files === trusted ? undefined : files
    })
    return socket
  }
  return Object.assign(agent, {
    generation: 0,
    /**
     * Closes all connections if the files have changed. Reports whether a request that began in the given generation
     * may have used an old key.
     * @param {number} generation
     */
    renew(generation) {
      if (reload() !== renewed) {
        renewed = newest
        this.generation++
        agent.destroy()
      }
      return this.generation !== generation
    },
  })
}
