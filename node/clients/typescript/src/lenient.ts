/**
 * A parameter that is a `T` with any other properties inside a function literal, and `any` for callers and for
 * functions with their own types.
 *
 * `Deferred` must be a type parameter of an overloaded signature. A literal sees the unresolved condition, whose
 * constraint is `T`. A call resolves it, and an assignment to overloads erases it.
 */
// eslint-disable-next-line @typescript-eslint/no-explicit-any
export type Lenient<T, Deferred> = Deferred extends never ? T & Open : any;

/** A literal can assign to new properties only if the constraint is a union. */
// eslint-disable-next-line @typescript-eslint/no-explicit-any
type Open = Record<string, any> | Record<PropertyKey, any>;

/** A rest parameter that lets callers omit a `Lenient`, or spread a literal's arguments. */
export type None<Deferred> = Extract<never, Deferred>[];
