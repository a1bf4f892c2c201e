// The values of client/inspect, as far as the page draws them.

export type Part<T> = {
  rows: T[]
  total: number
  matched: number
  skipped: number
  number: number
  denied?: boolean
  error?: string
}
export type Place = {
  lock: string
  mode: string
  limit: number
  state: string
  token: number
  path: string
  session: string
  session_rev?: number
  owns_session?: boolean
  shared?: boolean
  kept?: boolean
  who?: string
  host?: string
  pid?: number
  why?: string
  since: string
  acquired?: string
  beat_age_ms: number
}
export type Lock = {
  name: string
  value?: string
  builtin?: boolean
  holders: number
  waiters: number
  places: Place[]
}
/** Run is a command under 'doozer run'. */
export type Run = { name: string; count: number; working: number; stopped?: boolean; faults?: string[] }
export type Row = {
  node: string
  addr: string
  known: boolean
  leads: boolean
  role: string
  lag_ms?: number
  link?: string
  notes?: string[]
}
export type Failover = {
  from?: string
  to: string
  why: string
  began: number
  ended: number
  lost?: object
  accepted_loss?: boolean
}
export type Group = {
  name: string
  health: number
  unchecked?: boolean
  lines: string[]
  rows?: Row[]
  failovers?: Failover[]
}
export type Job = {
  name: string
  state: string
  began: string
  took_ms: number
  host?: string
  next: string
  error?: string
  output?: string
}
export type Queue = { name: string; jobs: Record<string, number>; oldest?: string; reason?: string }
export type Instance = {
  service: string
  path: string
  addr?: string
  meta?: Record<string, string>
  since: string
  by_hand?: boolean
  dead?: boolean
  skipped?: string
  live: number
}
export type Use = { group: string; programs: number; applied: number }
export type Flag = { name: string; value: string; author: string; time: string; uses?: Use[]; refusal?: string }
export type Member = { name: string; addr: string; weight: string; state: string }
export type Ring = {
  name: string
  rev: number
  time: string
  error?: string
  algo?: string
  copies?: number
  members?: Member[]
  size: number
}
/** Runner is an instance of 'doozer exec'. */
export type Runner = { program: string; host: string; pid?: number; state: string }
/** Progress counts the instances that use the same directories. */
export type Progress = { dirs: string[]; total: number; current: number; silent: number }
export type Alternative = { text: string; command?: string[] }
export type Finding = {
  kind: string
  name: string
  severe?: boolean
  title: string
  details?: string[]
  quote?: string
  advice: string
  command?: string[]
  alternatives?: Alternative[]
  holder?: Place
  undo?: number[]
  undo_paths?: string[]
  touch?: string
}

export interface Data {
  problems?: Part<Finding>
  unchecked?: { kind: string; reason: string; denied: boolean }[]
  locks?: Part<Lock>
  runs?: Part<Run>
  groups?: Part<Group>
  jobs?: Part<Job>
  queues?: Part<Queue>
  instances?: Part<Instance>
  flags?: Part<Flag>
  rings?: Part<Ring>
  rollout?: Part<Runner>
  unfinished?: Part<Progress>
  current?: number
}
