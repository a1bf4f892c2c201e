/// <reference lib="esnext.disposable" />

/** A cluster of one node on loopback. It runs until it is closed, or until the program exits. */
export interface TestNode extends AsyncDisposable {
  /** The address for `new Client`. */
  readonly url: string
  /** The address for the command `doozer`, and for Go programs. */
  readonly address: string
  /** Kills the node, to test an outage. */
  stop(): Promise<void>
  /** Starts a stopped node with its data and addresses, and waits until it serves. */
  start(): Promise<void>
  /** Makes the node hang: it accepts connections, but does not respond. */
  pause(): void
  resume(): void
  /** Stops the node and deletes its data. */
  close(): Promise<void>
}

/**
 * Starts a node with an empty store and free ports, and waits until it serves.
 * @param program Path of doozerd. Default: `$DOOZERD`, and then doozerd in `$PATH`.
 */
export function startNode(program?: string): Promise<TestNode>
