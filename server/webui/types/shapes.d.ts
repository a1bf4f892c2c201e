// The module that shapes.go generates.

export const shapes: { kind: string; path: RegExp; value?: RegExp }[]
