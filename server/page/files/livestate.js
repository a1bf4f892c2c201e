// Live state is the files by which running programs coordinate. The page folds their
// changes away, and never restores them. The rules are those of internal/livestate;
// TestPage compares the two.

const owned = (path) => /\/[0-9a-f]{32}-[^/]*$/i.test(path) // deleted with its session

// kinds has the kind of live state in each top directory, and the view that shows it.
const kinds = new Map([
  ['session', { kind: 'sessions', view: 'locks' }],
  ['lock', { kind: 'locks', view: 'locks' }],
  ['service', { kind: 'services', view: 'services', has: owned }],
  ['barrier', { kind: 'barriers', has: owned }],
  ['flag-seen', { kind: 'flag groups', view: 'services' }],
  ['queue', { kind: 'jobs', view: 'services' }],
  ['once', { kind: "runs of 'once'", view: 'services' }],
  ['sequence', { kind: 'sequences' }],
  ['redis', { kind: 'Redis failover', view: 'redis', has: (path) => !/^\/redis\/.*\/conf$/.test(path) }],
  ['etcd-state', { kind: 'etcd leases' }],
  ['flag', { view: 'services' }],
  ['ring', { view: 'rings' }],
  ['ctl', { view: 'nodes' }],
])

// kindOf returns the kind of live state of a file, or ''.
export function kindOf(path) {
  const [, top, rest] = path.split('/', 3)
  const { kind = '', has } = kinds.get(top) ?? {}
  return rest !== undefined && (!has || has(path)) ? kind : ''
}

// leased reports whether a version or change of a file concerns an etcd key with a lease,
// which only its message shows. All keys of a transaction count if one has a lease.
export const leased = (file) =>
  !!file?.path.startsWith('/etcd/') && /^etcd (lease |([#vc][0-9a-f]+ )+l[0-9a-f]+ )/.test(file.message ?? '')

// byPeople reports whether a file is neither live state nor one of the cluster's own.
// The message of a change is optional.
export const byPeople = (path, message) => !path.startsWith('/ctl/') && !kindOf(path) && !leased({ path, message })

// onlyPrograms reports whether all files in a directory are rewritten by programs.
export const onlyPrograms = (dir) => !byPeople(`${dir}/conf`)

// viewOf returns the view that explains a file or directory, if there is one.
export const viewOf = (path) => kinds.get(path.split('/', 2)[1])?.view
