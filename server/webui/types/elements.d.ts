// The arguments and results of the function h in dom.js.

export type Attribute = string | number | boolean | null | undefined
export type Child = Node | string | number | false | null | undefined | Child[]

type Listeners = { [K in keyof HTMLElementEventMap as `on${K}`]?: (e: HTMLElementEventMap[K]) => unknown }
export type Props = Listeners & Record<string, Attribute | ((e: never) => unknown)>

/** ElementOf is the element for a tag with classes, such as "button.quiet". */
export type ElementOf<Spec> = Spec extends `${infer Tag}.${string}`
  ? ElementOf<Tag>
  : Spec extends keyof HTMLElementTagNameMap
    ? HTMLElementTagNameMap[Spec]
    : HTMLElement
