// The JSON that programs keep in the store, as far as the page uses it. Users can write these
// files too, so every field may be missing.

export type Session = { ttl_ms?: number; who?: string; host?: string; procs?: { pid?: number }[] }
/** Instance is a file of a service. If readers skip it, problem has the reason. */
export type Instance = { addr?: string; meta?: Record<string, string | null>; problem?: string }
export type RingNode = { addr?: string; ref?: string; state?: string; weight?: number }
export type Ring = { algo?: string; copies?: number; nodes?: Record<string, RingNode>; slots?: Record<string, string> }

/** FlagUser is a program's report on the flags that it has applied. */
export type FlagUser = { rev?: number; flags?: string[]; old?: Record<string, unknown>; bad?: Record<string, unknown> }

export interface CronRun {
  running?: unknown
  due?: string
  began?: string
  next?: string
  took_ms?: number
  host?: string
  error?: string
  output?: string
}

export type RedisConf = { nodes?: number; sync?: number; paused?: boolean; pause_why?: string }
export type RedisRegister = { state?: string; node?: string; addr?: string }
export type RedisNode = { addr?: string; session?: string }

export interface RedisStat {
  session?: string
  epoch?: number
  role?: string
  gate?: string
  link?: string
  link_why?: string
  lag_ms?: number
  no_master?: boolean
  slow?: boolean
  outside?: string
  note?: string
  warning?: string
}

export interface RedisFailover {
  from?: string
  to?: string
  why?: string
  began?: number
  ended?: number
  lost?: object
  accepted_loss?: boolean
}
