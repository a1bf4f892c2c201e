// The module that shapes.go generates.

export const shapes: { kind: string; path: RegExp; value?: RegExp }[]
export const marks: { part: RegExp; continues: RegExp; undo: RegExp }
