// The version of the client. "make version" writes it.

export const VERSION = '0.11.0'
