// Gives a response's renamed fields their standard names. These are not enumerable, so spreading, `JSON.stringify` and
// deep equality see each value once, under its earlier name.

type Fields = Record<string, unknown>;

/** Maps standard names to earlier ones. */
type EarlierNames = Readonly<Record<string, string>>;

/** Returns properties that read and write the fields with the earlier names. */
export function aliases(names: EarlierNames): PropertyDescriptorMap {
  const alias = (earlier: string): PropertyDescriptor => ({
    configurable: true,
    get(this: Fields) {
      return this[earlier];
    },
    set(this: Fields, value: unknown) {
      this[earlier] = value;
    },
  });
  return Object.fromEntries(Object.entries(names).map(([standard, earlier]) => [standard, alias(earlier)]));
}

/** Returns a property that copies the settings in `field` to a plain object with only their standard names. */
export function standardCopy(field: string, names: () => EarlierNames): PropertyDescriptor {
  return {
    configurable: true,
    get(this: Record<string, Fields>) {
      const standard = new Map(Object.entries(names()).map(([name, earlier]) => [earlier, name]));
      const settings = Object.entries(this[field] ?? {});
      return Object.fromEntries(settings.map(([name, value]) => [standard.get(name) ?? name, value]));
    },
  };
}
