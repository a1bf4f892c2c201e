// The data of the HTTP API, as far as the page uses it. docs/http.md describes the API.

export type Bytes = Uint8Array<ArrayBuffer>

/** Caller is the response to /v1/whoami. */
export interface Caller {
  identity: string // empty in an open cluster
  readable: string[] // directories
  shallow?: string[] // directories of which it may read the files, but not the subdirectories
  writable: string[] // globs
}

/** RawEntry is a file, directory, gap or change as the node sends it. */
export interface RawEntry {
  path: string
  kind?: string
  dir?: boolean
  rev: number
  created?: number // the rev at which the file was created, if the node knows it
  len: number // bytes of a file, or entries of a directory
  time: string
  author: string
  message?: string
  value?: string
  value_base64?: string
}

/** RawList is the response to /v1/list. */
export type RawList = { rev: number; more: boolean; files: RawEntry[] }

/** RawLog is the response to /v1/log. */
export type RawLog = { changes: RawEntry[]; oldest: number; oldest_time?: string }

/** RawProblem is the body of an error response. */
export type RawProblem = { status?: number; code?: string; detail?: string; rev?: number; path?: string }

/** Entry is a file or directory. Its reason is the message as people should see it. */
export type Entry = Omit<RawEntry, 'value' | 'value_base64'> & { reason: string; bytes?: Bytes }

/** StoredFile is a file that was read with its value. */
export type StoredFile = Entry & { bytes: Bytes }

export type Change = Entry & { del: boolean }
export type Txn = Pick<Change, 'rev' | 'time' | 'author' | 'reason'> & { changes: Change[] }
export type Gap = Pick<RawEntry, 'path' | 'dir' | 'rev' | 'time'>
export type Page = { rev: number; last: boolean; files: Entry[]; gaps: Gap[] }
export type WatchEvent = { kind: string; id: string; rev: number; changes: Change[] }

/** Reach has the lowest rev at which files can be read. It has no time if that rev is 0. */
export type Reach = { oldest: number; since?: string }

/** Status is the response to /v1/status. */
export interface Status {
  identity: string // of the caller; its address in an open cluster
  id: number
  name: string
  leader: number // 0 if unknown
  term: number
  not_ready: string
  warning: string
  started: string
  rev: number
  age_ms: number
  hash: string
  db_size: number
  log_size: number
  files: number
  watchers: number
  members: RawMember[]
}

export interface RawMember {
  id: number
  name: string
  addr: string
  voter: boolean
  connected: boolean
  match: number // 0 if unknown
  silent_ms: number
  version: string
  trouble: string
}

/** Failure is any error that the page catches. Only a refusal has the fields of a problem. */
export type Failure = Error & Omit<RawProblem, 'detail'> & { gaps?: Gap[] | null }
